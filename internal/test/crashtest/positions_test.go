package crashtest

import (
	"database/sql"
	"errors"
	"path/filepath"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
)

// Rows of the table of positions (A is the store that a Goal came from, B the one it went to).
const (
	candidateGone   = "candidate gone"
	placeTaken      = "something foreign at the candidate's place"
	selectorLost    = "frozen selector gone or unreadable, forward"
	recordLost      = "frozen, record missing or unreadable"
	thirdStore      = "selector names a third store, a step is open"
	writtenBehind   = "A written behind the fence"
	died            = "a step died before the selector moved"
	fenceNoRecord   = "our fence in a store, no record"
	retiredDamaged  = "B live, retired A damaged"
	retiredBack     = "B live, A also at LoopX's place"
	selectionLost   = "B live by record, selector gone or unreadable"
	rowsGone        = "B selected, its rows gone or short"
	identityChanged = "B selected, its identity changed"
	recordBehind    = "record older than selector or fence, B stands as this record's own candidate"
	backSelector    = "way back: frozen selector gone"
	backHeld        = "way back: a reader holds B, or files cannot hold the head"
	foundWrong      = "B found wrong, frozen again"
	backWrong       = "way back: A selected, second reading differs"
	foreignFence    = "somebody else's fence in the authority"
	copyElsewhere   = "live, copy begun elsewhere"
	blocked         = "blocked, and not by a migration"
	sourceLost      = "A cannot be given back"
	backLost        = "way back: B cannot be read"
	besideB         = "A live by record, something at B's place"
	backRecord      = "record from before a rollback, A live again"
)

// stopped are Goals behind a fence, or just out of it. What is tested on the way forward is
// tested on the way back, and between other stores where they differ.
var stopped = []mishap{
	{"candidate-gone", "import-done", candidateGone, "", gone(theCandidate)},
	{"candidate-gone-verified", "promote-before", candidateGone, "", gone(theCandidate)},
	{"candidate-gone-journal", "promote-sqlite-file-before", candidateGone, "", gone(theCandidate)},
	{"place-taken", "promote-before", placeTaken, "", put(observer.sqlite, "notes\n")},
	{"place-taken-promoting", "promote-candidate", placeTaken, "", put(observer.sqlite, "notes\n")},
	{"place-taken-journal", "promote-sqlite-file-before", placeTaken, "",
		put(observer.journal, "notes\n")},
	{"selector-gone", "promote-before", selectorLost, "", gone(theSelector)},
	{"selector-gone-journal", "promote-sqlite-file-before", selectorLost, "", gone(theSelector)},
	{"selector-gone-files", "files-promote-before", selectorLost, "", gone(theSelector)},
	{"selector-unreadable", "promote-before", selectorLost, "", cut(theSelector)},
	{"selector-unreadable-promoting", "promote-journal", selectorLost, "", cut(theSelector)},
	{"record-gone", "promote-before", recordLost, "", gone(theFolder)},
	{"record-gone-files", "files-promote-before", recordLost, "", gone(theFolder)},
	{"record-unreadable", "promote-before", recordLost, "", cut(theRecord)},
	{"third-store", "promote-before", thirdStore, "", func(o *operator) {
		taken("rollback-before", theDatabase, theSelector)(o)
		o.acknowledged = leftoverOf(o.t, "rollback-before").acknowledged
	}},
	{"written-behind", "promote-before", writtenBehind, "", func(o *operator) {
		written(o, theJournal)
		o.acknowledged = append(o.acknowledged, "behind")
	}},
	{"written-behind-files", "files-promote-before", writtenBehind, "", func(o *operator) {
		o.world.addTodo("todo_zz_behind")
		o.acknowledged = append(o.acknowledged, "todo_zz_behind")
	}},
	{"journal-put-back-promoting", "promote-journal", died, "", copied(theRetired, observer.journal)},
	{"fence-without-record", "rollback-fence", fenceNoRecord, "", gone(theFolder)},

	{"record-before-freeze", "import-live-done", recordBehind, "", func(o *operator) {
		path := o.world.one(theRecord)
		older := o.read(path)
		o.runCommand(o.runCommand(o.line("freeze")).Next.Argv)
		e2e.WriteFile(o.t, path, older)
	}},
	{"source-damaged", "promote-before", sourceLost, "", altered(theJournal)},
	{"source-gone", "promote-before", sourceLost, "", gone(theJournal)},
	{"found-wrong-with-commits", "promote-phase", foundWrong, "", func(o *operator) {
		edited(o)
		store := o.world.openStore("sqlite")
		now, errLoad := store.Load(o.t.Context())
		_, err := store.Commit(o.t.Context(), authority.CommitRequest{Expected: now.Revision, OperationID: "published",
			Events: []byte("[]"), Projection: now.Projection, Receipts: []byte("[]")})
		if err := errors.Join(errLoad, err, store.Close()); err != nil {
			o.t.Fatal(err)
		}
		o.acknowledged = append(o.acknowledged, "published")
		o.resumed()
	}},
	{"selected-and-gone", "promote-phase", rowsGone, "", gone(theDatabase)},
	{"back-selected-and-gone", "rollback-open", backWrong, "", gone(theJournal)},
	{"back-target-gone", "rollback-selector", backLost, "", gone(theDatabase)},
	{"back-found-wrong-with-commits", "rollback-open", backWrong, "", func(o *operator) {
		written(o, theJournal)
		o.acknowledged = append(o.acknowledged, "behind")
		altered(theJournal)(o)
		o.resumed()
	}},
	{"found-wrong", "promote-phase", foundWrong, "", func(o *operator) {
		edited(o)
		o.resumed()
	}},
	{"back-found-wrong", "rollback-open", backWrong, "", func(o *operator) {
		altered(theJournal)(o)
		o.resumed()
	}},

	{"back-selector-gone", "rollback-exported", backSelector, "", gone(theSelector)},
	{"back-selector-gone-journal", "rollback-sqlite-file-journal", backSelector, "",
		gone(theSelector)},
	{"back-selector-gone-files", "files-rollback-database", backSelector, "", gone(theSelector)},
	{"back-selector-unreadable", "rollback-exported", backSelector, "", cut(theSelector)},
	{"back-record-gone", "rollback-exported", recordLost, "", gone(theFolder)},
	{"back-record-behind", "rollback-exported", recordBehind, "",
		taken("rollback-before", theRecord)},
	{"back-record-older", "rollback-done", backRecord, "", taken("rollback-before", theRecord)},
	{"back-place-taken", "rollback-database", placeTaken, "", put(observer.journal, "notes\n")},
	{"back-export-gone", "rollback-database", candidateGone, "", gone(theExport)},
	{"back-retired-gone", "rollback-selector", retiredDamaged, "", gone(theRetired)},
	{"back-held", "rollback-exported", backHeld, "", reader},
}

// live are Goals on their new store, which an operator may want to bring back.
var live = []mishap{
	{"place-taken-live", "rollback-done", besideB, "", put(observer.sqlite, "notes\n")},
	{"foreign-fence", "promote-done", foreignFence, "", fencedByAnother},
	{"copy-elsewhere", "rollback-done", copyElsewhere, "", func(o *operator) {
		target := "sqlite:" + filepath.Join(o.t.TempDir(), "copy.sqlite")
		o.runCommand(o.runCommand(append(o.line("import"), "--to", target)).Next.Argv)
	}},
	{"blocked", "import-live-done", blocked, "", func(o *operator) {
		gone(theFolder)(o)
		gone(theJournal)(o)
	}},
	{"retired-damaged", "rollback-before", retiredDamaged, "", altered(theRetired)},
	{"retired-gone", "rollback-before", retiredDamaged, "", gone(theRetired)},
	{"retired-written", "rollback-before", retiredDamaged, "",
		func(o *operator) { written(o, theRetired) }},
	{"journal-put-back", "rollback-before", retiredBack, "", copied(theRetired, observer.journal)},
	{"selection-gone", "rollback-before", selectionLost, "", gone(theSelector)},
	{"selection-gone-journal", "rollback-sqlite-file-before", selectionLost, "", gone(theSelector)},
	{"selection-gone-files", "files-rollback-before", selectionLost, "", gone(theSelector)},
	{"selection-unreadable", "rollback-before", selectionLost, "", cut(theSelector)},
	{"rows-gone", "promote-done", rowsGone, "", gone(theDatabase)},
	{"identity-changed", "promote-done", identityChanged, "",
		taken("cutover-selector", theDatabase)},
	{"record-behind", "promote-done", recordBehind, "", taken("promote-before", theRecord)},
}

// edited changes what the database answers to an operation.
func edited(o *operator) {
	db, err := sql.Open("sqlite", o.world.sqlite())
	if err != nil {
		o.t.Fatal(err)
	}
	_, err = db.Exec("update commits set receipts='[]' where cursor=2; pragma wal_checkpoint(truncate)")
	if err := errors.Join(err, db.Close()); err != nil {
		o.t.Fatal(err)
	}
}

// fencedByAnother is a database that another program has closed, which alone opens it again.
func fencedByAnother(o *operator) {
	turn := func(do func(driver.Fencer, authority.Applied) error) {
		store := o.world.openStore("sqlite")
		now, err := store.Load(o.t.Context())
		if err := errors.Join(err, do(store.(driver.Fencer), authority.Applied{Cursor: now.Cursor, Revision: now.Revision}), store.Close()); err != nil {
			o.t.Fatal(err)
		}
	}
	turn(func(f driver.Fencer, at authority.Applied) error {
		return f.EngageFence(o.t.Context(), "another-program", at)
	})
	o.meet = func() {
		turn(func(f driver.Fencer, _ authority.Applied) error { return f.LiftFence(o.t.Context(), "another-program") })
	}
}

// resumed finishes the step that died, or finds out why it cannot be.
func (o *operator) resumed() { o.runCommand(o.runCommand(o.line("resume")).Next.Argv) }

// reader keeps the database open in the middle of a read.
func reader(o *operator) {
	db, err := sql.Open("sqlite", o.world.sqlite())
	if err != nil {
		o.t.Fatal(err)
	}
	reading, err := db.Begin()
	if err != nil {
		o.t.Fatal(err)
	}
	var rows int
	if err := reading.QueryRow("select count(*) from commits").Scan(&rows); err != nil {
		o.t.Fatal(err)
	}
	// A reader blocks a checkpoint only if the log has a later write. This one changes no value.
	if _, err := db.Exec("PRAGMA user_version = 2"); err != nil {
		o.t.Fatal(err)
	}
	o.meet = sync.OnceFunc(func() {
		if err := errors.Join(reading.Rollback(), db.Close()); err != nil {
			o.t.Error(err)
		}
	})
	o.t.Cleanup(o.meet)
}
