package answer

import (
	"time"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

// Deprecated: Use [NextStep].
//
//go:fix inline
type Way = NextStep

// Deprecated: Use [AddPlaceholders].
//
//go:fix inline
func ToFill(words []string) []string { return AddPlaceholders(words) }

// Deprecated: Use [Answer.InsertFlags].
//
//go:fix inline
func (a *Answer) Name(flags []string) { a.InsertFlags(flags) }

// Deprecated: Use [Answer.SetNext].
//
//go:fix inline
func (a *Answer) Follow(steps ...NextStep) { a.SetNext(steps...) }

// Deprecated: Use [InstallArguments].
//
//go:fix inline
func Installing(o pgstore.InstallOptions) []string { return InstallArguments(o) }

// Deprecated: Use [Lines.AdviseAfterFailure].
//
//go:fix inline
func (l Lines) After(a *Answer) { l.AdviseAfterFailure(a) }

// Deprecated: Use [Lines.SetNext].
//
//go:fix inline
func (l Lines) Lead(a *Answer, steps []cutover.NextStep, idle bool) { l.SetNext(a, steps, idle) }

// Deprecated: Use [Printer.RenderStatus].
//
//go:fix inline
func (p Printer) Night(a *Answer, now time.Time) []string { return p.RenderStatus(a, now) }
