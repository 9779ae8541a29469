package pgstore

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/digestcache"
)

// A trigger in sql/migrate.sql computes the seals in the database. This file recomputes them from the
// rows that the server returns, so that neither the trigger nor its table has to be trusted.

// seal is the checksum record of one commit: a row of loopx_migrate_seals, in PostgreSQL's binary format.
type seal struct {
	exists      bool
	revision    int64
	operation   string
	committedAt []byte // timestamptz_send
	projection  []byte
	events      [][]byte
	receipts    [][]byte
	movedAt     []byte // the head's updated_at; of commits that were sealed together, only the last has it
	maker       string
	seal        []byte
}

// sealColumns is the select list for a seal; s is loopx_migrate_seals.
const sealColumns = `s.provider_revision, s.operation_id, timestamptz_send(s.committed_at), s.projection_sha256,
	s.events_sha256, s.receipts_sha256, timestamptz_send(s.head_updated_at), s.made_by, s.seal`

func (s *seal) scan(raw [][]byte) (err error) {
	*s = seal{exists: raw[8] != nil}
	if !s.exists {
		return nil
	}
	if len(raw[0]) != 8 {
		return errWireFormat
	}
	s.revision, s.operation = int64(binary.BigEndian.Uint64(raw[0])), string(raw[1])
	s.committedAt, s.projection, s.movedAt, s.maker, s.seal = raw[2], raw[3], raw[6], string(raw[7]), raw[8]
	if s.events, err = decodeArray(raw[4]); err != nil {
		return err
	}
	s.receipts, err = decodeArray(raw[5])
	return err
}

// initialSeal returns the value from which a Goal's chain of seals starts.
func initialSeal(tenant, goal string) []byte {
	t, g := sha256.Sum256([]byte(tenant)), sha256.Sum256([]byte(goal))
	link := sha256.Sum256(append(append([]byte("loopx_migrate_seal_v1"), t[:]...), g[:]...))
	return link[:]
}

// compute returns the seal that must follow previous at this cursor.
func (s *seal) compute(previous []byte, cursor int64) []byte {
	operation := sha256.Sum256([]byte(s.operation))
	text := binary.BigEndian.AppendUint64(bytes.Clone(previous), uint64(cursor))
	text = binary.BigEndian.AppendUint64(text, uint64(s.revision))
	text = append(append(append(text, operation[:]...), s.committedAt...), s.projection...)
	for _, list := range [][][]byte{s.events, s.receipts} {
		text = binary.BigEndian.AppendUint32(text, uint32(len(list)))
		text = append(text, bytes.Join(list, nil)...)
	}
	made := sha256.Sum256(append(text, s.movedAt...))
	return made[:]
}

// auditRow is a commit as an audit reads it: with its timestamp, its list indexes and its seal.
type auditRow struct {
	commitRow
	committedAt            []byte
	lastEvent, lastReceipt int64 // the highest index, -1 when there is none
	seal                   seal
	projectionSum          [sha256.Size]byte // of the text as the server printed it
}

const auditRowColumns = commitColumns + `, timestamptz_send(c.committed_at),
	(SELECT coalesce(max(e.event_index), -1)::bigint FROM loopx_control_plane.authority_events AS e
		WHERE e.tenant_id = c.tenant_id AND e.goal_id = c.goal_id AND e.cursor = c.cursor),
	(SELECT coalesce(max(r.receipt_index), -1)::bigint FROM loopx_control_plane.authority_receipts AS r
		WHERE r.tenant_id = c.tenant_id AND r.goal_id = c.goal_id AND r.cursor = c.cursor), ` + sealColumns

// The seal is looked up row by row. LIMIT keeps the planner from joining a table that it believes to be
// small, which would read all seals again for each row.
const auditRowQuery = "SELECT " + auditRowColumns + ` FROM loopx_control_plane.authority_commits AS c
	LEFT JOIN LATERAL (SELECT * FROM loopx_control_plane.loopx_migrate_seals AS x
		WHERE x.tenant_id = c.tenant_id AND x.goal_id = c.goal_id AND x.cursor = c.cursor LIMIT 1) AS s ON TRUE`

// scan decodes the values of auditRowColumns. The row keeps references to raw.
func (l *auditRow) scan(store authority.Identity, raw [][]byte) error {
	if len(raw) != commitColumnCount+12 || len(raw[commitColumnCount+1]) != 8 || len(raw[commitColumnCount+2]) != 8 {
		return errWireFormat
	}
	if err := l.commitRow.scan(raw[:commitColumnCount]); err != nil {
		return err
	}
	raw = raw[commitColumnCount:]
	l.committedAt = raw[0]
	l.lastEvent, l.lastReceipt = int64(binary.BigEndian.Uint64(raw[1])), int64(binary.BigEndian.Uint64(raw[2]))
	l.projectionSum = digestcache.Of(store, l.projection).Digest()
	if l.projection == nil {
		l.projectionSum = sha256.Sum256(slices.Concat(l.delta, l.digest))
	}
	return l.seal.scan(raw[3:])
}

// verifySeal checks the row against its seal, and the seal against the previous one. The error names the
// row and column of the first difference.
func (l *auditRow) verifySeal(previous []byte) error {
	if !l.seal.exists {
		return unsealedError(l)
	}
	s := &l.seal
	for _, column := range []struct {
		name string
		same bool
	}{
		{"provider_revision", l.revision == s.revision},
		{"operation_id", l.operation == s.operation},
		{"committed_at", bytes.Equal(l.committedAt, s.committedAt)},
		{"projection", bytes.Equal(l.projectionSum[:], s.projection)},
	} {
		if !column.same {
			return l.defectError("authority_commits."+column.name, "it is not what was sealed when it was committed")
		}
	}
	if err := l.verifyList("authority_events", "event", l.events, l.lastEvent, s.events); err != nil {
		return err
	}
	if err := l.verifyList("authority_receipts", "receipt", l.receipts, l.lastReceipt, s.receipts); err != nil {
		return err
	}
	if !bytes.Equal(s.compute(previous, l.cursor), s.seal) {
		return l.defectError("loopx_migrate_seals.seal", "the seal does not follow the one before")
	}
	return nil
}

func (l *auditRow) verifyList(table, column string, rows [][]byte, last int64, sealed [][]byte) error {
	for i, row := range rows {
		at := fmt.Sprintf("%s[%d]", table, i)
		if i >= len(sealed) {
			return l.defectError(at, "the row was added after the commit was sealed")
		}
		if sum := sha256.Sum256(row); !bytes.Equal(sum[:], sealed[i]) {
			return l.defectError(at+"."+column, "it is not what was sealed when it was committed")
		}
	}
	if len(rows) < len(sealed) {
		return l.defectError(fmt.Sprintf("%s[%d]", table, len(rows)), "the row was there when the commit was sealed and is gone")
	}
	if last != int64(len(rows))-1 {
		return l.defectError(fmt.Sprintf("%s[%d].%s_index", table, last, column), "the indices do not run from 0 without a gap")
	}
	return nil
}
