package witness

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
)

const archiveSchema = "loopx_authority_archive_v0"

// The members of the three kinds of line.
var (
	archiveHeader = []string{"kind", "schema_version", "goal_id", "source_provider", "store_identity", "cursor", "provider_revision", "projection_sha256", "sha256"}
	archiveRow    = []string{"kind", "cursor", "provider_revision", "operation_id", "events", "receipts", "delta", "projection_sha256", "previous_sha256", "sha256"}
	archiveSeal   = []string{"kind", "cursor", "projection_sha256", "previous_sha256", "sha256"}
)

// archive is LoopX's portable archive in memory: one JSON object per line.
type archive struct{ lines string }

// Archive returns the history in a portable archive of LoopX. Its kind is that of the store it came from.
func Archive(name, path string) (*History, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return archive{string(content)}.asHistory(name), nil
}

func (a archive) asHistory(name string) *History {
	return &History{Name: name, read: a.read, makeCopy: copyToArchive}
}

// archiveVerifier holds the state that is needed to verify an archive line by line.
type archiveVerifier struct {
	header     *header
	previous   string // sha256 of the line before
	state      *value
	count      uint64
	sealed     bool
	headDigest string // projection_sha256 of the header
}

func (a archive) read(ctx context.Context, h *header, visit func(*row) error) error {
	if !strings.HasSuffix(a.lines, "\n") {
		return &Defect{Check: "format", Detail: "the last line has no end"}
	}
	h.format = "archive-v0"
	w := archiveVerifier{header: h, state: newObject(nil)}
	for line := range strings.Lines(a.lines) {
		v, err := w.verifyLine(strings.TrimSuffix(line, "\n"))
		if err != nil {
			return err
		}
		t, err := w.decodeLine(v)
		if err != nil {
			return err
		}
		if t == nil {
			continue
		}
		if err := visit(t); err != nil {
			return err
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	if !w.sealed {
		return &Defect{Check: "format", Cursor: authority.Cursor(w.count), Detail: "the seal is missing"}
	}
	return nil
}

// verifyLine parses a line and verifies its own digest and its link to the previous line.
func (w *archiveVerifier) verifyLine(s string) (*value, error) {
	at := authority.Cursor(w.count + 1)
	v, err := parse(s)
	if err != nil {
		return nil, &Defect{Check: "format", Cursor: at, Detail: err.Error()}
	}
	if w.sealed {
		return nil, &Defect{Check: "format", Cursor: at, Detail: "a line behind the seal"}
	}
	if v.kind != object || v.withMember("sha256", nil).digest() != v.stringMember("sha256") {
		return nil, &Defect{Check: "chain", Cursor: at, Field: "sha256", Detail: "it is not that of the line"}
	}
	if w.previous != "" && v.stringMember("previous_sha256") != w.previous {
		return nil, &Defect{Check: "chain", Cursor: at, Field: "previous_sha256", Detail: "it is not that of the line before"}
	}
	w.previous = v.stringMember("sha256")
	return v, nil
}

// decodeLine returns the transaction in a line, or nil for the header and the seal.
func (w *archiveVerifier) decodeLine(v *value) (*row, error) {
	h := w.header
	switch kind := v.stringMember("kind"); {
	case kind == "header" && w.headDigest == "" && v.stringMember("schema_version") == archiveSchema && v.hasExactMembers(archiveHeader...) && strings.HasPrefix(v.stringMember("store_identity"), v.stringMember("source_provider")+":"):
		h.goal, h.identity, h.revision, w.headDigest = v.stringMember("goal_id"), v.stringMember("store_identity"), v.stringMember("provider_revision"), v.stringMember("projection_sha256")
		var err error
		if h.cursor, err = parseCursor(v.stringMember("cursor")); err != nil {
			return nil, &Defect{Check: "format", Field: "cursor", Detail: err.Error()}
		}
		return nil, nil
	case kind == "transaction" && w.headDigest != "" && v.hasExactMembers(archiveRow...):
		return w.decodeTransaction(v)
	case kind == "seal" && w.headDigest != "" && v.hasExactMembers(archiveSeal...):
		w.sealed, h.head = true, w.state
		if v.stringMember("cursor") != strconv.FormatUint(w.count, 10) || v.stringMember("projection_sha256") != w.headDigest || w.state.digest() != w.headDigest {
			return nil, &Defect{Check: "head", Cursor: authority.Cursor(w.count), Field: "projection_sha256", Detail: "the seal, the header and the last state do not agree"}
		}
		return nil, nil
	}
	return nil, &Defect{Check: "format", Cursor: authority.Cursor(w.count + 1), Field: "kind", Detail: "the line is none that belongs here"}
}

func (w *archiveVerifier) decodeTransaction(v *value) (*row, error) {
	w.count++
	t := &row{cursor: w.count, revision: v.stringMember("provider_revision"), operation: v.stringMember("operation_id"), events: v.member("events"), receipts: v.member("receipts")}
	if v.stringMember("cursor") != strconv.FormatUint(w.count, 10) {
		return nil, t.newDefect("order", "cursor", "it is %q", v.stringMember("cursor"))
	}
	next, err := applyDelta(w.state, v.member("delta"))
	if err != nil {
		return nil, t.newDefect("chain", "delta", "%v", err)
	}
	if next.digest() != v.stringMember("projection_sha256") {
		return nil, t.newDefect("chain", "projection_sha256", "it is not that of the replayed state")
	}
	if next.stringMember("goal_id") != w.header.goal {
		return nil, t.newDefect("format", "goal_id", "the state is of another goal")
	}
	w.state, t.projection = next, next
	return t, nil
}

// copyToArchive writes the rows as an in-memory archive. If edited is not 0, it corrupts the digest of that row.
func copyToArchive(_ context.Context, h header, rows []*row, edited uint64) (*History, error) {
	last := rows[len(rows)-1]
	count := newText(strconv.Itoa(len(rows)))
	var lines strings.Builder
	previous := ""
	add := func(v *value) {
		if previous != "" {
			v = v.withMember("previous_sha256", newText(previous))
		}
		previous = v.digest()
		printed := v.withMember("sha256", newText(previous)).canonical()
		if edited > 0 && v.stringMember("cursor") == strconv.FormatUint(edited, 10) && v.stringMember("kind") == "transaction" {
			at := strings.LastIndex(printed, `"sha256":"`) + len(`"sha256":"`)
			printed = printed[:at] + string(otherDigit(printed[at])) + printed[at+1:]
		}
		fmt.Fprintln(&lines, printed)
	}
	end := newText(last.projection.digest())
	add(objectOf("kind", newText("header"), "schema_version", newText(archiveSchema), "goal_id", newText(h.goal), "store_identity", newText(h.identity),
		"source_provider", newText(strings.SplitN(h.identity, ":", 2)[0]), "cursor", count, "provider_revision", newText(last.revision), "projection_sha256", end))
	state := newObject(nil)
	for i, t := range rows {
		add(objectOf("kind", newText("transaction"), "cursor", newText(strconv.Itoa(i+1)), "provider_revision", newText(t.revision), "operation_id", newText(t.operation),
			"events", t.events, "receipts", t.receipts, "delta", buildDelta(state, t.projection), "projection_sha256", newText(t.projection.digest())))
		state = t.projection
	}
	add(objectOf("kind", newText("seal"), "cursor", count, "projection_sha256", end))
	return archive{lines.String()}.asHistory("copy of " + h.identity), nil
}
