package beside

import (
	"context"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/side"
)

// GrantList lists who may run the commands that change a Goal.
type GrantList cutover.GrantList

// Grants calls [cutover.Flow.Grants].
func Grants(f *cutover.Flow) (GrantList, error) {
	list, err := f.Grants()
	return GrantList(list), err
}

// ChangeGrants calls [cutover.Flow.ChangeGrants].
func ChangeGrants(ctx context.Context, f *cutover.Flow, r cutover.Request) (cutover.Result, error) {
	return f.ChangeGrants(ctx, r)
}

// CopyAlone calls [cutover.Flow.CopyAlone].
func CopyAlone(ctx context.Context, f *cutover.Flow, r cutover.Request, from, to side.Ref) (cutover.Result, error) {
	return f.CopyAlone(ctx, r, from, to)
}

// ExportArchive calls [cutover.Flow.ExportArchive].
func ExportArchive(ctx context.Context, f *cutover.Flow, r cutover.Request, from side.Ref, path string) (cutover.Result, error) {
	return f.ExportArchive(ctx, r, from, path)
}

// CompareAlone calls [cutover.Flow.CompareAlone].
func CompareAlone(ctx context.Context, f *cutover.Flow, options cutover.ParityOptions, left, right side.Ref) (cutover.Report, error) {
	return f.CompareAlone(ctx, options, left, right)
}

// ChangeHead calls [cutover.Flow.ChangeHead].
func ChangeHead(ctx context.Context, f *cutover.Flow, r cutover.Request) (cutover.Result, error) {
	return f.ChangeHead(ctx, r)
}

// CommandProject is the command that Project runs.
const CommandProject = cutover.CommandProject

// Displayed describes how far the state file is behind the authority.
type Displayed cutover.Displayed

// Pending reports whether the state file lacks commits.
func (d Displayed) Pending() bool { return cutover.Displayed(d).Pending() }

// Project calls [cutover.Flow.Project].
func Project(ctx context.Context, f *cutover.Flow, r cutover.Request) (cutover.Result, error) {
	return f.Project(ctx, r)
}

// Display calls [cutover.Flow.Display].
func Display(ctx context.Context, f *cutover.Flow) (*Displayed, error) {
	d, err := f.Display(ctx)
	return (*Displayed)(d), err
}
