package migrate

import (
	"github.com/loopx-project/loopx-migrate/internal/engine/adopt"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/engine/follow"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// These names let another module write the types of the members of Goal, Request, Plan, Result, Status and Error.

// Flow is the engine of one Goal. Pass it to rehearsal.Run, or set these fields before the first command:
//
//	Clock     func() time.Time  the source of all times
//	LockWait  time.Duration     as Options.LockTimeout
type Flow = cutover.Flow

// Location says where a Goal was found.
//
//	GoalID, Registry, RuntimeRoot, StateFile  string  as in Options, with LoopX's defaults filled in
type Location = locate.Choice

// FollowProgress is the progress of an import that follows its source.
//
//	Source  authority.Cursor  the source's newest commit
//	Behind  func() uint64     how many commits the copy lacks
//	Waits   string            why copying is paused; empty while it is not
type FollowProgress = follow.Stand

// Hold is a condition that blocks a plan. [Error] lists its main fields.
type Hold = manifest.Hold

// ErrorKind classifies an [Error]. Its value is the exit status of the command line.
type ErrorKind = failure.Kind

// The values of ErrorKind.
const (
	KindOther       = failure.KindOther
	KindUsage       = failure.KindUsage
	KindRefused     = failure.KindRefused     // a hold or a failed precondition
	KindDiffers     = failure.KindDiffers     // a comparison found differences
	KindConflict    = failure.KindConflict    // of an operation id, a plan's digest or a revision
	KindUnproved    = failure.KindUnproved    // the Goal is blocked, or the outcome is unknown
	KindUnreachable = failure.KindUnreachable // a store or a lock is unavailable
	KindInterrupted = failure.KindInterrupted
)

// Prerequisites are the evidence that a promotion requires.
//
//	File      string         the result file of a rehearsal
//	Required  bool           require a rehearsal for every kind of store
//	MaxAge    time.Duration  the limit on its age; zero means the default
type Prerequisites = hold.Prerequisites

// Rehearsed is what a promotion needs to know of a rehearsal's result. rehearsal.Read returns it.
type Rehearsed = hold.Rehearsed

// PlanDetails are the fields of a [Plan].
type PlanDetails = cutover.Plan

// PlanSide is the source or the target in a plan.
//
//	Kind    authority.Kind    the kind of store
//	Cursor  authority.Cursor  the commit that the plan was made for
type PlanSide = cutover.PlanSide

// PlanSummary has a plan's figures for people, such as the estimated downtime.
type PlanSummary = cutover.Summary

// Note is a remark or a warning for people.
//
//	Label, Text  string  what it is about, and the remark
type Note = cutover.Note

// NextStep is a request that can follow. [Status] lists its main fields.
type NextStep = states.NextStep

// Health says whether agents can work on a Goal. [Status] lists its main fields.
type Health = health.Health

// Warning is something that needs attention although it stops nobody.
//
//	Summary  string  the finding, for people
type Warning = health.Warning

// Agents says what agents can do with a Goal in its present state.
type Agents = states.Agents

// Position is a Goal's row in the table of docs/states.md.
type Position = states.Position

// Violation is a write to a store that a migration has retired.
type Violation = storeops.Violation

// LoopXReport says whether the installed LoopX can use a Goal.
//
//	Status, Summary  string  "checked", "failed" or another value of docs/loopx-releases.md, and that for people
type LoopXReport = loopx.Report

// Adoptions is the preview or the result of [AdoptAll].
//
//	Holds[i].Goal, Holds[i].Code  string    a hold of one Goal, which the request must accept
//	Next                          *Request  the request that executes the preview
//	Adopted                       int       how many Goals were adopted
type Adoptions = adopt.Adoptions
