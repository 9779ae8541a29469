package cutover_test

import (
	"bytes"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	heads "github.com/loopx-project/loopx-migrate/authority/head"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/side"
)

func (r *rig) heldWith(request cutover.Request, code, detail string) {
	r.Helper()
	_, err := r.tryRun(request)
	if err == nil || !slices.ContainsFunc(hold.AsRefusal(err).Holds, func(h hold.Hold) bool { return h.Code == code && strings.Contains(h.Detail, detail) }) {
		r.Fatalf("%s: want %s with %q, got %#v", request.Command, code, detail, err)
	}
}

func (r *rig) headIn(kind authority.Kind) authority.Head {
	r.Helper()
	h, err := side.Ask(r.Context(), r.flow.Stores, r.flow.Goal().Ref(kind, side.AccessUntouched), side.History.Load)
	if err != nil {
		r.Fatal(err)
	}
	return h
}

func TestResumeKeepsTheFormatsOfThePlan(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	r.installLoopX("1.1.0", "")
	request := cutoverAccepting()
	request.WritersStopped = true
	r.killBehindFence(request)
	r.flow.LoopX = nil
	r.run(cutover.Request{Command: cutover.CommandResume})
	fields := canonical.Texts(canonical.Member(canonical.Member(r.headIn(authority.KindSQLite).Projection, "todo_read_model"), "contract_fields"))
	if schema := fence.ReadWriterFence(r.flow.Place).Schema; schema != "loopx_legacy_coordination_writer_fence_v0" || len(fields) != 66 {
		t.Errorf("fence %s, %d fields", schema, len(fields))
	}
	r.installLoopX("2.2.0", "")
	r.heldWith(rollbackRequest(), loopx.LegacyReadOnly, "LoopX 2.2.0 neither reads nor writes")
	r.installLoopX("1.4.2", "")
	r.run(rollbackRequest())
	r.requireAuthority(authority.KindLegacy)
}

func TestJournalReturnsInTheInstalledFormat_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, c := range []struct{ fixture, release, schema string }{
		{"promoted-1.2.0", "1.2.0", "v0"}, {"promoted-1.2.0", "1.2.1", "v1"}, {"promoted-1.2.4", "1.2.0", "v0"},
	} {
		r := newFullRig(t, c.fixture)
		before := r.headIn(authority.KindFile)
		r.run(cutoverAccepting())
		r.installLoopX(c.release, "")
		r.killBehindFence(rollbackRequest())
		r.flow.LoopX = nil
		r.run(cutover.Request{Command: cutover.CommandResume})
		text, err := os.ReadFile(r.flow.Place.Journal())
		if err != nil || !bytes.Contains(text, []byte("loopx_file_authority_store_"+c.schema)) || r.headIn(authority.KindFile).Revision != before.Revision {
			t.Errorf("%+v: another format or revision, %v", c, err)
		}
	}
}

func TestPromotionJudgesAReplacedLoopX(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	r.installLoopX("2.1.1", "")
	r.run(freezeMarkdown())
	r.run(cutover.Request{Command: cutover.CommandImport})
	r.run(cutover.Request{Command: cutover.CommandCompare})
	r.installLoopX("1.3.0", "")
	r.heldWith(cutover.Request{Command: cutover.CommandPromote}, loopx.TooOld, "upgrade LoopX to 1.4.0")
}

func TestUnsuitableNodeHoldsTheMove(t *testing.T) {
	t.Parallel()
	r := newFullRig(t, "promoted-1.2.4")
	r.installLoopX("2.1.1", "exit 1")
	r.flow.LoopX.AdmitsSQLite = func(string) bool { return false }
	r.heldWith(cutoverAccepting(), loopx.NodeTooOld, "Node.js")
	if report := r.run(cutoverAccepting(loopx.NodeTooOld)).LoopX; report.Status != loopx.NotChecked || !strings.Contains(report.Summary, "was accepted") {
		t.Errorf("%+v", report)
	}
}

func TestCheckThatFails(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for body, want := range map[string]string{
		"sleep 600":                          "did not answer within 50ms",
		"echo ImportError: yaml >&2; exit 1": "ImportError: yaml",
		`echo '{"ok":false,"error_code":"store_locked"}'; exit 1`: "store_locked",
		`echo '{"ok":true,"todos":[]}'`:                           "Markdown files instead of the store",
	} {
		r := newMarkdownRig(t)
		if r.installLoopX("2.1.1", body); body == "sleep 600" {
			r.flow.LoopX.Timeout = 50 * time.Millisecond
		}
		request := cutoverAccepting()
		request.WritersStopped = true
		result, err := r.tryRun(request)
		if err == nil || hold.AsRefusal(err).Reason != loopx.CheckFailed || !strings.Contains(err.Error(), want) ||
			result.Status == "done" || result.Idle || result.Next[0].Do.Command != cutover.CommandRollback {
			t.Errorf("%s: %+v, %v", body, result, err)
		}
		r.requireAuthority(authority.KindSQLite)
	}
}

func TestUnknownTodoFieldTravelsUnchanged(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newFullRig(t, "promoted-1.2.4")
	at := r.headIn(authority.KindFile)
	h := heads.Of(bytes.Replace(at.Projection, []byte(`"updated_at","superseded_by"`), []byte(`"updated_at","reviewers","superseded_by"`), 1))
	todo := canonical.MapOf(h.Todos[0].Text)
	todo["reviewers"] = []byte(`[{"weight":0.5}]`)
	h.Todos[0].Text = todo.Spell()
	newer := h.Spell()
	if err := r.flow.Goal().With(t.Context(), r.flow.Goal().Ref(authority.KindFile, side.AccessWrite), func(s side.History) error {
		_, err := s.Commit(t.Context(), authority.CommitRequest{Expected: at.Revision, OperationID: "newer", Events: []byte("[]"), Projection: newer, Receipts: []byte("[]")})
		return err
	}); err != nil {
		t.Fatal(err)
	}
	r.installLoopX("2.1.1", "")
	r.heldWith(cutoverAccepting("contract_unknown"), loopx.TooOld, "reviewers")
	r.installLoopX("2.4.0", "")
	r.heldWith(cutoverAccepting(), "contract_unknown", "newer LoopX")
	r.run(cutoverAccepting("contract_unknown"))
	moved := r.headIn(authority.KindSQLite).Projection
	r.run(rollbackRequest())
	if !bytes.Equal(moved, newer) || !bytes.Equal(r.headIn(authority.KindFile).Projection, newer) {
		t.Error("the head changed on its way")
	}
}
