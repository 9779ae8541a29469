package storeops

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/commitdiff"
	"github.com/loopx-project/loopx-migrate/internal/format/jsondiff"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

const sourceWritten = "source_written"

// ParityWithLiveFiles is Parity for the compare command. Parity reads frozen Markdown files from their saved copy.
// Editors ignore the fence, so this also reports each change to the files themselves that a promotion would refuse.
func ParityWithLiveFiles(ctx context.Context, g *Goal, m *manifest.Manifest, options parity.Options) (parity.Report, error) {
	report, err := Parity(ctx, g, m, options)
	markdown, isMarkdown := g.Endpoint(m, Source).(markdownStore)
	if err != nil || !isMarkdown || report.Verdict == parity.Drifted {
		return report, err
	}
	change, err := markdown.findChangesSinceFreeze()
	if change == nil {
		return report, err
	}
	head := &report.Checks[slices.IndexFunc(report.Checks, func(c parity.Check) bool { return c.Name == parity.CheckHead })]
	head.Outcome = parity.Differs
	head.Total = uint64(max(1, len(change.values)))
	head.Differences = change.listDifferences(m.Target.Kind)
	report.Verdict = parity.Drifted
	report.Readable = change.formatDiff(m.Target.Kind)
	return report, nil
}

func isEditSinceFreeze(d parity.Difference) bool { return d.Code == sourceWritten }

// listDifferences lists as many differences as any other check does. The target equals the saved copy.
func (c *markdownChange) listDifferences(target authority.Kind) (all []parity.Difference) {
	const most = 20
	files := string(authority.KindLegacy)
	if len(c.values) == 0 {
		return []parity.Difference{{Code: sourceWritten, Arm: files}}
	}
	for _, value := range c.values[:min(most, len(c.values))] {
		all = append(all, parity.Difference{
			Code:   sourceWritten,
			Arm:    files,
			TodoID: value.TodoID,
			Field:  value.Path,
			Values: map[string]string{string(target): jsondiff.Digest(value.Left), files: jsondiff.Digest(value.Right)},
		})
	}
	return all
}

func (c *markdownChange) formatDiff(target authority.Kind) string {
	switch {
	case c.cause != nil:
		return "the files can no longer be imported: " + c.cause.Error() + "\n"
	case len(c.values) == 0:
		return c.Detail + "\n"
	}
	return commitdiff.Diff{Left: "the copy in " + target.Called(), Right: "the Markdown files now", Changes: c.values}.String()
}
