package storecheck

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// The cursors of a store that is damaged. The old commit is neither a checkpoint nor next to the head.
const (
	firstCommit  = 1
	oldCommit    = 2
	newestCommit = 4
)

// probes is a set of calls to a damaged store.
type probes int

const (
	loadHead probes = 1 << iota
	readReceipt
	scanCommit
	repeatCommit
	addCommit

	usingCommit = readReceipt | scanCommit | repeatCommit
	usingHead   = loadHead | scanCommit | addCommit
	allProbes   = usingCommit | usingHead
)

// damage is one change to a sound store, with the calls that must then be refused.
type damage struct {
	name    string
	cursor  authority.Cursor // of the commit that the calls ask for
	refused probes
	// trusted are those of the calls that a store with the weakness rowsAreTrusted answers all the same.
	trusted probes
	// trustedInV1 are the further calls that the adapter for format v1 answers.
	trustedInV1 probes
	// whileOpen sends the calls to an instance that was opened before the change.
	whileOpen     bool
	needsSelector bool

	// The change, for each kind of store that it applies to.
	journal    func(document canonical.Map)
	sqlite     string
	postgresql string // GOAL stands for the condition on the Goal
	files      func(*damagedStore) error
	filesOf    []authority.Kind
}

var (
	localKinds = []authority.Kind{authority.KindFile, authority.KindSQLite}
	allKinds   = []authority.Kind{authority.KindFile, authority.KindSQLite, authority.KindPostgreSQL}
	// foreignDigits end the identity of no store.
	foreignDigits = strings.Repeat("0", 32)
)

var damages = []damage{
	{name: "an old receipt was edited", cursor: oldCommit, refused: usingCommit, trusted: usingCommit,
		journal: editMember("committed", "receipt-2"), sqlite: editText("commits", "receipts", "receipt-2"), postgresql: editJSONB("receipts", "receipt", "receipt-2")},
	{name: "an old event was edited", cursor: oldCommit, refused: scanCommit,
		journal: editMember("committed", "event-2"), sqlite: editText("commits", "events", "event-2")},
	{name: "an old state was edited", cursor: oldCommit, refused: scanCommit,
		journal: editMember("committed", "state-2"), sqlite: editText("commits", "delta", "state-2")},
	{name: "a checkpoint was edited", cursor: firstCommit, refused: scanCommit,
		journal: editMember("committed", "state-1"), sqlite: editText("checkpoints", "projection", "state-1")},
	{name: "the newest receipt was edited", cursor: newestCommit, refused: allProbes,
		journal: editMember("committed", "receipt-4"), sqlite: editText("commits", "receipts", "receipt-4")},
	{name: "an old commit was removed", cursor: oldCommit, refused: allProbes, trusted: allProbes &^ scanCommit,
		journal: removeCommit(oldCommit), sqlite: "DELETE FROM commits WHERE cursor = 2",
		postgresql: "DELETE FROM loopx_control_plane.authority_commits WHERE GOAL AND cursor = 2"},
	{name: "the newest commit was removed", cursor: newestCommit, refused: usingHead | readReceipt, trusted: allProbes &^ scanCommit,
		journal: removeCommit(newestCommit), sqlite: "DELETE FROM commits WHERE cursor = 4",
		postgresql: "DELETE FROM loopx_control_plane.authority_commits WHERE GOAL AND cursor = 4"},
	{name: "the head was edited", cursor: newestCommit, refused: usingHead, trusted: loadHead | addCommit,
		journal: editMember("head", "state-4"), sqlite: editText("head", "projection", "state-4"), postgresql: editJSONB("heads", "head", "state-4")},
	{name: "the head was set back", cursor: newestCommit, refused: usingHead, trusted: loadHead,
		trustedInV1: scanCommit, // it answers a scan at the head's cursor without reading a row

		journal:    setHeadBack,
		sqlite:     "UPDATE head SET cursor = 3, projection = replace(projection, 'state-4', 'state-3'), state_digest = (SELECT state_digest FROM commits WHERE cursor = 3)",
		postgresql: "UPDATE loopx_control_plane.authority_heads SET cursor = 3, provider_revision = 3, head = replace(head::text, 'state-4', 'state-3')::jsonb WHERE GOAL"},
	{name: "the head was removed", cursor: firstCommit, refused: allProbes,
		journal: func(d canonical.Map) { delete(d, "head") }, sqlite: "DELETE FROM head"},
	{name: "the store was given another Goal's id", cursor: firstCommit, refused: allProbes,
		journal: func(d canonical.Map) { d.SetText("goal_id", "another") }, sqlite: "UPDATE metadata SET goal_id = 'another'"},
	{name: "the store was given an unknown format", cursor: firstCommit, refused: allProbes,
		journal: func(d canonical.Map) { d.SetText("schema_version", "unknown") }, sqlite: "UPDATE metadata SET schema_version = 'unknown'"},
	{name: "the store was overwritten", cursor: firstCommit, refused: allProbes, whileOpen: true, filesOf: localKinds,
		files: func(s *damagedStore) error { return overwrite(s.store.Path) }},
	{name: "the journal's identity file was changed", cursor: firstCommit, refused: allProbes, filesOf: []authority.Kind{authority.KindFile},
		files: (*damagedStore).changeIdentityFile},

	{name: "the store was removed", cursor: firstCommit, refused: allProbes, needsSelector: true, filesOf: localKinds,
		files: func(s *damagedStore) error { return faultio.Remove(s.store.Path) }},
	{name: "the open store was replaced by another", cursor: firstCommit, refused: allProbes, needsSelector: true, whileOpen: true, filesOf: localKinds,
		files: func(s *damagedStore) error { return s.replaceFolder(s.another) }},
	{name: "the selector was given another identity", cursor: firstCommit, refused: allProbes, needsSelector: true, filesOf: allKinds,
		files: func(s *damagedStore) error { return s.writeSelector(s.foreignIdentity()) }},
	{name: "the selector was overwritten", cursor: firstCommit, refused: allProbes, needsSelector: true, filesOf: localKinds,
		files: func(s *damagedStore) error { return overwrite(s.place.Selector()) }},
	{name: "the selector was removed", cursor: firstCommit, refused: allProbes, needsSelector: true, filesOf: []authority.Kind{authority.KindSQLite},
		files: func(s *damagedStore) error { return faultio.Remove(s.place.Selector()) }},

	// This one is last, because all Goals of a PostgreSQL database share the identity.
	{name: "the store was given another identity", cursor: firstCommit, refused: allProbes, needsSelector: true,
		journal:    func(d canonical.Map) { d.SetText("store_identity", "file:"+foreignDigits) },
		sqlite:     "UPDATE metadata SET store_identity = 'sqlite:" + foreignDigits + "'",
		postgresql: "UPDATE loopx_control_plane.authority_store_metadata SET store_identity = 'postgresql:" + foreignDigits + "'"},
}

func (d damage) appliesTo(kind authority.Kind) bool {
	return slices.Contains(d.filesOf, kind) || kind == authority.KindFile && d.journal != nil ||
		kind == authority.KindSQLite && d.sqlite != "" || kind == authority.KindPostgreSQL && d.postgresql != ""
}

// editMember changes a text to upper case, which keeps the file's size.
func editMember(name, text string) func(canonical.Map) {
	return func(d canonical.Map) {
		d[name] = bytes.ReplaceAll(d[name], []byte(text), []byte(strings.ToUpper(text)))
	}
}

func editText(table, column, text string) string {
	return fmt.Sprintf("UPDATE %s SET %s = replace(%[2]s, '%s', upper('%[3]s')) WHERE instr(%[2]s, '%[3]s')", table, column, text)
}

func editJSONB(table, column, text string) string {
	return fmt.Sprintf("UPDATE loopx_control_plane.authority_%s SET %s = replace(%[2]s::text, '%s', upper('%[3]s'))::jsonb WHERE GOAL", table, column, text)
}

func removeCommit(cursor authority.Cursor) func(canonical.Map) {
	return func(d canonical.Map) {
		commits := slices.Collect(canonical.Elements(d["committed"]))
		d["committed"] = canonical.List(slices.DeleteFunc(commits, func(c []byte) bool { return canonical.MapOf(c).Text("cursor") == cursor.String() })...)
	}
}

func setHeadBack(d canonical.Map) {
	for commit := range canonical.Elements(d["committed"]) {
		if c := canonical.MapOf(commit); c.Text("cursor") == "3" {
			d["cursor"], d["provider_revision"], d["head"] = c["cursor"], c["provider_revision"], syntheticCommit(3, nil).Projection
		}
	}
}

func overwrite(path string) error {
	return writeFile(path, bytes.Repeat([]byte("damaged "), 1<<10))
}
