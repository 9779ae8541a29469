package witness

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
)

// The file journal: one JSON document of seven members (docs/formats.md).
const (
	journalV0 = "loopx_file_authority_store_v0"
	journalV1 = "loopx_file_authority_store_v1"
	// checkpointEvery is the interval between checkpoints, which are rows 1, 65, 129 and so on.
	checkpointEvery = 64
)

type journal struct {
	document string
	identity string // content of the identity file
}

// FileJournal returns the history in a JSON journal, given its document and its identity file. They must not
// change while they are read.
func FileJournal(name, document, identityFile string) (*History, error) {
	content, err := os.ReadFile(document)
	if err != nil {
		return nil, err
	}
	identity, err := os.ReadFile(identityFile)
	if err != nil {
		return nil, err
	}
	return journal{string(content), string(identity)}.asHistory(name), nil
}

func (j journal) asHistory(name string) *History {
	return &History{Name: name, read: j.read, makeCopy: copyToJournal}
}

func (j journal) read(ctx context.Context, h *header, visit func(*row) error) error {
	v1, err := j.readHeader(h)
	if err != nil {
		return err
	}
	p := &parser{in: j.document, cached: map[string]*value{}, seen: map[string]*value{}}
	w := journalVerifier{header: h, v1: v1}
	return p.visitCommits(func(entry *value) error {
		p.cached, p.seen = p.seen, map[string]*value{}
		t, err := w.verifyNextRow(entry)
		if err != nil {
			return err
		}
		if err := visit(t); err != nil {
			return err
		}
		return ctx.Err()
	})
}

// readHeader parses the document's top-level members into h, skipping its rows.
func (j journal) readHeader(h *header) (v1 bool, err error) {
	members := map[string]*value{}
	p := &parser{in: j.document}
	if err := p.parseTopLevel(members, nil); err != nil {
		return false, &Defect{Check: "format", Detail: err.Error()}
	}
	doc := newObject(members)
	schema := doc.stringMember("schema_version")
	if !doc.hasExactMembers("schema_version", "goal_id", "store_identity", "provider_revision", "cursor", "head", "committed") || schema != journalV0 && schema != journalV1 {
		return false, &Defect{Check: "format", Field: "schema_version", Detail: "it is no journal of format v0 or v1"}
	}
	h.format = "file-v0"
	if schema == journalV1 {
		h.format = "file-v1"
	}
	h.goal, h.identity, h.revision, h.head = doc.stringMember("goal_id"), doc.stringMember("store_identity"), doc.stringMember("provider_revision"), doc.member("head")
	if h.cursor, err = parseCursor(doc.stringMember("cursor")); err != nil {
		return false, &Defect{Check: "format", Field: "cursor", Detail: err.Error()}
	}
	if h.identity != j.identity {
		return false, &Defect{Check: "chain", Field: "store_identity", Detail: "the identity file beside the document holds another"}
	}
	return schema == journalV1, nil
}

// visitCommits visits the rows of the document, keeping only one in memory at a time.
func (p *parser) visitCommits(visit func(*value) error) error {
	return p.parseTopLevel(map[string]*value{}, visit)
}

// parseTopLevel parses the document's object into members. The elements of its list "committed" are passed to
// visit, or skipped if visit is nil.
func (p *parser) parseTopLevel(members map[string]*value, visit func(*value) error) (err error) {
	defer p.recoverSyntaxError(&err)
	p.require(p.consume('{'), "no object")
	for first := true; !p.consume('}'); first = false {
		p.require(first || p.consume(','), "no comma")
		p.require(p.consume('"'), "no key")
		key := p.parseString()
		p.require(p.consume(':'), "no colon")
		if key != "committed" {
			members[key] = p.parseValue()
			continue
		}
		members[key] = newList(nil)
		if err := p.parseCommitList(visit); err != nil {
			return err
		}
	}
	p.skipWhitespace()
	p.require(p.pos == len(p.in), "text behind the document")
	return nil
}

func (p *parser) parseCommitList(visit func(*value) error) error {
	p.require(p.consume('['), "no list")
	for n := 0; !p.consume(']'); n++ {
		p.require(n == 0 || p.consume(','), "no comma")
		if visit == nil {
			p.skipContainer()
		} else if err := visit(p.parseValue()); err != nil {
			return err
		}
	}
	return nil
}

type journalVerifier struct {
	header   *header
	v1       bool
	count    uint64
	previous string // revision of the previous row
	state    *value
}

func (w *journalVerifier) verifyNextRow(entry *value) (*row, error) {
	w.count++
	t := &row{cursor: w.count, revision: entry.stringMember("provider_revision"), operation: entry.stringMember("operation_id"),
		events: entry.member("events"), receipts: entry.member("receipts")}
	if entry.stringMember("cursor") != strconv.FormatUint(w.count, 10) {
		return nil, t.newDefect("order", "cursor", "it is %q", entry.stringMember("cursor"))
	}
	var err error
	if t.projection, err = w.projectionOf(entry, t); err != nil {
		return nil, err
	}
	if err := t.checkShape(); err != nil {
		return nil, err
	}
	if want := journalRevision(w.header, w.previous, t); t.revision != want {
		return nil, t.newDefect("chain", "provider_revision", "it is not the one that follows from the row and the one before")
	}
	w.previous, w.state = t.revision, t.projection
	return t, nil
}

// projectionOf returns a row's state, which is stored either in full or as a delta from the previous state.
func (w *journalVerifier) projectionOf(entry *value, t *row) (*value, error) {
	if !w.v1 {
		if !entry.hasExactMembers("cursor", "provider_revision", "operation_id", "events", "receipts", "projection") {
			return nil, t.newDefect("format", "", "the row has other members")
		}
		return entry.member("projection"), nil
	}
	state := entry.member("state")
	if !entry.hasExactMembers("cursor", "provider_revision", "operation_id", "events", "receipts", "state") {
		return nil, t.newDefect("format", "", "the row has other members")
	}
	whole := (t.cursor-1)%checkpointEvery == 0
	if whole && state.hasExactMembers("kind", "projection") && state.stringMember("kind") == "checkpoint" {
		return state.member("projection"), nil
	}
	if whole || !state.hasExactMembers("kind", "delta") || state.stringMember("kind") != "delta" {
		return nil, t.newDefect("format", "state", "it is not of the kind that belongs here")
	}
	next, err := applyDelta(w.state, state.member("delta"))
	if err != nil {
		return nil, t.newDefect("chain", "state.delta", "%v", err)
	}
	return next, nil
}

// journalRevision computes a row's revision, file:CURSOR:DIGEST. The digest covers the row, the previous revision,
// the Goal's id and the store identity.
func journalRevision(h *header, previous string, t *row) string {
	cursor := strconv.FormatUint(t.cursor, 10)
	over := objectOf("goal_id", newText(h.goal), "previous_provider_revision", textOrNull(previous), "store_identity", newText(h.identity),
		"transaction", objectOf("cursor", newText(cursor), "events", t.events, "operation_id", newText(t.operation),
			"projection", t.projection, "receipts", t.receipts))
	return fmt.Sprintf("file:%s:%s", cursor, over.digest()[:24])
}

// copyToJournal writes the rows as an in-memory journal of the same format. If edited is not 0, it then corrupts
// the digest of that row.
func copyToJournal(_ context.Context, h header, rows []*row, edited uint64) (*History, error) {
	var entries []string
	previous, state := "", newObject(nil)
	for i, t := range rows {
		copied := *t
		copied.cursor = uint64(i) + 1
		revision := journalRevision(&h, previous, &copied)
		entry := objectOf("cursor", newText(strconv.Itoa(i+1)), "provider_revision", newText(revision), "operation_id", newText(t.operation),
			"events", t.events, "receipts", t.receipts)
		entries = append(entries, withStoredState(h, entry, i, state, t.projection).canonical())
		previous, state = revision, t.projection
	}
	document := objectOf("cursor", newText(strconv.Itoa(len(rows))), "goal_id", newText(h.goal), "head", state,
		"provider_revision", newText(previous), "schema_version", newText(journalV0), "store_identity", newText(h.identity)).canonical()
	if h.format == "file-v1" {
		document = strings.Replace(document, journalV0, journalV1, 1)
	}
	if edited > 0 {
		entries[edited-1] = editRevision(entries[edited-1])
	}
	document = `{"committed":[` + strings.Join(entries, ",") + `],` + document[1:]
	return journal{document, h.identity}.asHistory("copy of " + h.identity), nil
}

func withStoredState(h header, entry *value, i int, before, now *value) *value {
	switch {
	case h.format == "file-v0":
		return entry.withMember("projection", now)
	case i%checkpointEvery == 0:
		return entry.withMember("state", objectOf("kind", newText("checkpoint"), "projection", now))
	}
	return entry.withMember("state", objectOf("kind", newText("delta"), "delta", buildDelta(before, now)))
}

// editRevision changes the last digit of the row's revision.
func editRevision(entry string) string {
	key := `"provider_revision":"`
	from := strings.LastIndex(entry, key) + len(key)
	end := from + strings.IndexByte(entry[from:], '"')
	return entry[:end-1] + string(otherDigit(entry[end-1])) + entry[end:]
}

func otherDigit(digit byte) byte {
	if digit == '0' {
		return '1'
	}
	return '0'
}
