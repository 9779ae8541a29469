package rehearsal

import (
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
)

// Options say what a rehearsal tries. All are optional, and have the defaults of the rehearse command.
type Options struct {
	// Arms are the kinds of store to move copies to. The default is a journal and SQLite, as far as the installed
	// LoopX can open them. A Goal in PostgreSQL gets a SQLite arm if no other kind is named.
	Arms []authority.Kind
	// Output is the file to write the result to, for a promotion's Request.Demand.File. It must not exist yet.
	Output string
	// Server is the URL of a disposable database for the PostgreSQL arm, with this program's schema. Without it, a
	// private server is started, in the format of the Goal's database, or else in v1.
	Server string
	// Production lists further paths and store URLs that no copy may use. The Goal's files, and the servers that it
	// was opened with or remembers, are always protected.
	Production []string
	// Workload builds the operations that run on every arm. The default is the built-in workload.
	Workload Source
	// MaxStall is the limit on the downtime of each promotion. The default is one minute. With a negative value,
	// each preview chooses a limit, as that of a cutover does.
	MaxStall time.Duration
	// WorkDir is the folder in which the copies are made; the default is the system's folder for temporary files.
	// With Keep, they are not removed afterwards.
	WorkDir string
	Keep    bool
	// Strict sends LoopX all the requests that it must refuse, instead of the most important ones. The
	// rehearsal is then incomplete unless LoopX's store code and commands were checked. If it is known beforehand
	// that they cannot be, there is no report.
	Strict bool
	// NoKV is the workbench for an arm of authority.KindNoKV, which requires it.
	NoKV *Workbench
}

// Result is the outcome of a rehearsal.
type Result struct {
	// Report has every check and difference. It is nil if the rehearsal was refused or interrupted.
	Report *Report
	// Copies is the folder of the copies, if they were kept.
	Copies string
	// Warning says why the private server's data was not beside the copies. It is empty if it was.
	Warning string
}

// Report is a rehearsal's result as it is stored. Its main fields and methods:
//
//	Result             string       "passed", "failed" or "incomplete"
//	Arms[i].Name       string       the kind of store of a copy
//	WayBack[i].Arm     string       an arm that was rolled back
//	WayBack[i].Proved  bool         that rollback was verified
//	Source.LeftAlone   func() bool  the rehearsal has not changed the Goal
type Report = evidence.Rehearsal

// Verb is what an [Operation] does, such as [Add].
type Verb = coordination.Verb
