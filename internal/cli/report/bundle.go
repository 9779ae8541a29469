// Package report writes a Goal's manifests, outcomes and state as an evidence bundle. It also says which evidence a
// promotion had, or will have, and whether commits made since the move are missing. It only describes: package hold
// decides what a promotion requires.
package report

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/history"
	"github.com/loopx-project/loopx-migrate/internal/goal/moment"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/rehearsal"
)

// Bundle holds the inputs of a report.
type Bundle struct {
	// Flow is the Goal. If it is nil, the bundle has only Rehearsal, which is then required, and Soak.
	Flow        *cutover.Flow
	Environment evidence.Environment
	// Rehearsal is the path of a rehearsal's result to include. If it is "", the bundle includes the rehearsal that
	// cutover --confirm ran for the promotion, as long as its result is in the temporary folder.
	Rehearsal string
	// Qualification is the path of a ledger that qualify wrote, and Soak the folder of a soak; "" for none.
	Qualification, Soak string
	// Page renders the bundle's page for people.
	Page func(evidence.Contents) ([]byte, error)
}

// Write writes the bundle into a folder that is empty or does not exist. It writes nothing if any file
// would contain private data.
func (b Bundle) Write(ctx context.Context, dir string) (index evidence.Index, err error) {
	if b.Flow == nil {
		return b.writeWithoutGoal(ctx, dir)
	}
	if b.Rehearsal != "" {
		return b.write(ctx, dir)
	}
	b.Rehearsal = findOfferedRehearsal(b.Flow.Folder)
	index, err = b.write(ctx, dir)
	if _, isPrivate := errors.AsType[*evidence.PrivateError](err); isPrivate && b.Rehearsal != "" {
		b.Rehearsal = "" // a result that nobody asked for must not prevent the report
		return b.write(ctx, dir)
	}
	return index, err
}

func (b Bundle) write(ctx context.Context, dir string) (index evidence.Index, err error) {
	if err := checkOutsideRuntimeRoot(b.Flow.Place.Root(), dir); err != nil {
		return index, err
	}
	found, err := moment.Read(ctx, b.Flow.Place, b.Flow.LockWait, func(ctx context.Context) (goalFindings, error) {
		found, err := b.examineGoal(ctx)
		if err == nil && showsFault(found.contents) { // a bundle lasts, so it must not seal a command's work in progress
			return found, moment.Of(ctx).CheckQuiet()
		}
		return found, cmp.Or(moment.Of(ctx).Explain(err), err)
	})
	if err != nil {
		return index, err
	}
	files, err := b.renderFiles(found.contents, found.results)
	if err != nil {
		return index, err
	}
	return evidence.Write(dir, found.contents.GoalID, found.contents.MadeAt, files, found.private)
}

// goalFindings is what a bundle is made from.
type goalFindings struct {
	contents evidence.Contents
	results  Results
	private  evidence.Private
}

func (b Bundle) examineGoal(ctx context.Context) (goalFindings, error) {
	contents, err := b.gatherContents()
	if err != nil {
		return goalFindings{}, err
	}
	results, err := b.loadResults(ctx, contents.Rehearsal)
	if err != nil {
		return goalFindings{}, err
	}
	seen, err := b.Flow.Inspect(ctx)
	if err != nil {
		return goalFindings{}, err
	}
	if contents.Manifest != nil {
		contents.Observed = observeAuthority(ctx, b.Flow, seen.Verdict, contents)
		contents.Health = summarizeHealth(ctx, b.Flow)
		if contents.Integrity, err = verifyManifest(ctx, b.Flow); err != nil {
			return goalFindings{}, err
		}
	}
	contents.Checklist = &evidence.Checklist{Items: checklistForReport(contents, results)}
	private, err := collectPrivateData(b.Flow, seen)
	return goalFindings{contents, results, private}, err
}

// showsFault reports whether a bundle would say that the Goal has no authority, or that a store is not as recorded.
func showsFault(c evidence.Contents) bool {
	if c.Manifest == nil {
		return false
	}
	isFaulty := func(f evidence.Finding) bool { return f.State != "intact" && f.State != "pruned" }
	return c.Observed.Blocked != "" || len(c.Observed.Trips) > 0 || c.Health.Reason == "step_unfinished" ||
		slices.ContainsFunc(c.Integrity.Findings, isFaulty)
}

func (b Bundle) renderFiles(contents evidence.Contents, results Results) ([]evidence.File, error) {
	documents, errDocuments := contents.Files()
	attached, errAttached := attachments(results)
	text, errPage := b.Page(contents)
	page := evidence.File{Name: evidence.FilePage, Content: text}
	return append(slices.Concat(documents, attached), page), errors.Join(errDocuments, errAttached, errPage)
}

func unreachableError(reason, sentence string, err error) error {
	return &failure.Refusal{Kind: failure.KindUnreachable, Reason: reason, Sentence: sentence, Err: err}
}

// checkOutsideRuntimeRoot refuses a bundle inside the runtime root. Sharing it would share one of LoopX's
// folders, and files there are treated as the Goal's own.
func checkOutsideRuntimeRoot(root, dir string) error {
	guard := rehearsal.Guard{Paths: []string{root}}
	var inside *rehearsal.GuardError
	if err := guard.Folder(dir); errors.As(err, &inside) {
		return &failure.Refusal{Kind: failure.KindRefused, Reason: "report_in_runtime_root",
			Sentence: "--to is a folder in LoopX's runtime root: choose one outside it; nothing was written"}
	} else if err != nil {
		return err
	}
	return nil
}

// gatherContents reads the Goal's manifests and outcomes, and the rehearsal's result. It fails if there is
// neither a manifest nor a rehearsal.
func (b Bundle) gatherContents() (evidence.Contents, error) {
	c := evidence.Contents{GoalID: b.Flow.Place.GoalID(), MadeAt: b.Flow.Clock().UTC(), Environment: b.Environment}
	snap, err := b.Flow.Folder.Load()
	if err != nil {
		return c, err
	}
	c.Manifest = snap.Manifest
	if c.Manifest == nil && b.Rehearsal == "" {
		return c, history.ManifestMissing(b.Flow.Folder).WithRemedy("to report a rehearsal, add --rehearsal FILE")
	}
	if c.Outcomes, err = b.Flow.Folder.Outcomes(); err != nil {
		return c, err
	}
	if c.Earlier, err = loadEarlierManifests(b.Flow.Folder); err != nil {
		return c, err
	}
	if b.Rehearsal != "" {
		err = loadRehearsal(&c, b.Rehearsal)
	}
	return c, err
}

func loadEarlierManifests(folder *manifest.Folder) ([]*manifest.Manifest, error) {
	ids, err := folder.Closed()
	if err != nil {
		return nil, err
	}
	var all []*manifest.Manifest
	for _, id := range ids {
		snap, err := folder.LoadClosed(id)
		if err != nil {
			return nil, err
		}
		all = append(all, snap.Manifest)
	}
	return all, nil
}

func loadRehearsal(c *evidence.Contents, path string) error {
	text, err := system.ReadFile(path)
	if err != nil {
		return unreachableError("rehearsal_unreachable", "--rehearsal cannot be read", err)
	}
	if err := manifest.CheckFormat(filepath.Base(path), text, evidence.RehearsalSchemaV3); err != nil {
		return err
	}
	if c.Rehearsal, err = evidence.DecodeRehearsal(text); err != nil {
		return &failure.Refusal{Kind: failure.KindRefused, Reason: "rehearsal_invalid", Err: err,
			Sentence: filepath.Base(path) + " is no result of a rehearsal, or was edited"}
	}
	if c.GoalID != "" && c.Rehearsal.GoalID != c.GoalID {
		return failure.Refuse(failure.KindRefused, "rehearsal_of_another_goal",
			"the rehearsal is of goal %s", c.Rehearsal.GoalID)
	}
	return nil
}

// observeAuthority records which store takes writes now, and reads the retired store in full to detect
// later writes. If that store is unreadable, the report says so and is still written, because its server
// may be gone for good.
func observeAuthority(ctx context.Context, flow *cutover.Flow, now fence.Verdict, c evidence.Contents) *evidence.Observed {
	o := &evidence.Observed{At: c.MadeAt, Authority: now.Kind}
	if now.Blocked {
		o.Authority, o.Blocked = "", now.Reason
	}
	violations, err := flow.Goal().FindViolations(ctx, c.Manifest, true)
	if err != nil {
		o.Unread = failure.AsRefusal(err).Reason
	}
	for _, t := range violations {
		o.Trips = append(o.Trips, evidence.Trip{Where: t.Where, Cursor: t.Cursor, OperationID: t.OperationID, Detail: t.Detail})
	}
	return o
}

func summarizeHealth(ctx context.Context, flow *cutover.Flow) *evidence.Health {
	s, _ := flow.Status(ctx) // s.Health includes any error
	h := &evidence.Health{Answer: s.Health.Answer, Reason: s.Health.Reason}
	for _, w := range s.Health.Warnings {
		if w.Reason != "" && !slices.Contains(h.Warnings, w.Reason) {
			h.Warnings = append(h.Warnings, w.Reason)
		}
	}
	if health.HasServerReturned(s) { // its warning has the same code as that of a server which is still gone
		h.Warnings = append(h.Warnings, health.StrictCode)
	}
	if r := s.Health.LoopX; r != nil {
		h.LoopX, h.CheckedAt = string(r.Version), r.CheckedAt
		if r.Unusable() && !r.CheckedAt.IsZero() {
			h.Check = "failed"
		} else if !r.CheckedAt.IsZero() {
			h.Check = "passed"
		}
	}
	return h
}

// collectPrivateData returns what a bundle must not contain: the texts in the Goal's heads, and this host's
// paths. It fails if no texts can be read, because the privacy scan would then verify nothing.
func collectPrivateData(flow *cutover.Flow, seen cutover.Inspection) (private evidence.Private, err error) {
	read := 0
	for _, s := range seen.Stores {
		if len(s.Head.Projection) > 0 {
			private.Texts = append(private.Texts, evidence.TextsOf(s.Head.Projection)...)
			read++
		}
	}
	if read == 0 {
		if private.Texts, err = collectMarkdownTexts(flow, seen.Legacy); err != nil {
			return private, err
		}
	}
	host, err := flow.Folder.LoadHost()
	if err != nil {
		return private, err
	}
	private.Paths = []string{flow.Place.Root(), host.RuntimeRoot, host.Registry, host.Postgres, flow.Registration.StateFile}
	for _, path := range host.Targets {
		private.Paths = append(private.Paths, path)
	}
	return private, nil
}

// collectMarkdownTexts returns the texts in the Markdown files of a Goal without a readable store, even if
// a writer fence has left it with no authority. It fails if no list of Todos can be read from the state
// file.
func collectMarkdownTexts(flow *cutover.Flow, goal *markdown.Goal) ([]string, error) {
	if known := flow.Registration.StateFile; goal == nil && known != "" {
		files, err := markdown.LoadUnlimited(flow.Place, known, flow.Registration.EventLogs)
		if err != nil {
			return nil, unreachableError("privacy_scan_incomplete", "the Markdown files cannot be read, so their texts cannot be looked for", err)
		}
		goal = markdown.Inspect(files, flow.Clock())
	}
	if goal == nil || goal.Listing == nil {
		return nil, failure.Refuse(failure.KindRefused, "privacy_scan_incomplete",
			"neither a store nor Markdown files of this goal can be read, so its texts cannot be looked for: nothing was written")
	}
	var texts []string
	for _, row := range goal.Listing.Rows {
		texts = append(texts, evidence.TextsOf(row.Record())...)
		for _, value := range row.Fields { // also the fields that are not migrated
			texts = append(texts, evidence.TextsOf(value)...)
		}
	}
	for _, lease := range goal.Files.Leases {
		texts = append(texts, evidence.TextsOf(lease.Bytes)...)
	}
	return texts, nil
}
