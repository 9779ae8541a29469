package board

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/control"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/browsertest"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
)

// steerPlan signs in as three people and presses buttons. /agents lets server and agents do their part.
const steerPlan = `<iframe style="border:0;width:%dpx;height:800px"></iframe><script>
const [author, approver, viewer, password] = [%q, %q, %q, %q];
const frame = document.querySelector('iframe'), page = () => frame.contentDocument;
const load = async act => {
 await new Promise(done => { frame.onload = done; act(); });
 if (page().documentElement.scrollWidth > frame.clientWidth) throw new Error('it scrolls sideways');
};
const sees = text => { if (!page().body.innerText.includes(text)) throw new Error('it does not say ' + text); };
const press = (label, kind) => load(() => [...page().querySelectorAll(kind)].find(x => x.textContent === label).click());
const act = async (label, ...shown) => { await press(label, 'a.action'); shown.forEach(sees); await load(() => page().querySelector('button.action').click()); };
const signIn = async (name, plan) => {
 await load(() => frame.src = '/sign-in?to=' + encodeURIComponent('/?plan=' + plan));
 page().querySelector('[name=name]').value = name; page().querySelector('[name=password]').value = password;
 await press('Sign in', 'button');
};
const until = async (text, state) => {
 while (!page().body.innerText.includes(text)) {
  await fetch('/agents?state=' + state);
  await new Promise(done => setTimeout(done, 500));
  await load(() => frame.contentWindow.location.reload());
 }
};
(async () => {
 await signIn(author, 'spring');
 await act('Approve'); sees('somebody else has to approve');
 await signIn(approver, 'spring');
 await act('Approve', '1,rest', 'stall limit', 'east/harbour/crane');
 sees('approved by'); if (page().querySelector('a[href$=approve]')) throw new Error('it can be approved twice');
 await act('Start'); await act('Stop'); sees('is stopped'); await act('Continue'); await act('Pause'); sees('waits for an operator: the plan is paused'); await act('Continue');
 await until('1 Goal failed its health check', 'unhealthy');
 await signIn(viewer, 'spring'); sees('selected_store_missing');
 if (page().querySelector('.action, main form[method=post]')) throw new Error('a viewer has a button');
 await signIn(author, 'spring');
 await act('Retry', 'crane');
 await act('Roll back', 'legacy_read_only_in_loopx_2_1');
 await until('Accept holds', 'held');
 await press('Accept holds', 'a.action');
 page().querySelector('[name=code]').click(); page().querySelector('[name=reason]').value = 'LoopX 1.2 writes there';
 await press('Accept', 'button');
 await fetch('/agents?state=ready');
 await signIn(approver, 'spring-rollback-1');
 await act('Approve', 'LoopX 1.2 writes there'); await act('Start');
 await until('done:', 'settled');
 await load(() => frame.src = '/'); sees('1 rolled back');
 if (page().getElementById('plan-spring-rollback-1').open) throw new Error('a finished plan is not folded');
})().then(() => answer(''), e => answer(e + '\n' + page().body.innerText));
</script>`

func TestSteeringInChromium_Slow(t *testing.T) {
	t.Parallel()
	program := browsertest.Program(t)
	for _, width := range fixture.Scale([]int{375}, []int{375, 1280}) {
		t.Run(strconv.Itoa(width), func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			agents := w.drafted(t)
			served := make(chan error)
			go func() { served <- control.Run(t.Context(), w.ledger, slog.New(slog.DiscardHandler)) }()
			t.Cleanup(func() { require.NoError(t, <-served) })
			var problem string
			browsertest.Ask(t, program, http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/agents" {
					play(t, agents, fleet.State(r.URL.Query().Get("state")))
					return
				}
				w.handler.ServeHTTP(&frameable{out}, r)
			}), fmt.Sprintf(steerPlan, width, w.Role(ledgertest.Operator), w.Role(ledgertest.Second), w.Role(ledgertest.Viewer), w.DB.Password()), &problem)
			if problem != "" {
				t.Fatal(problem)
			}
			// The server runs as the author, and the database recorded the person.
			if who := w.DB.Text(t, "SELECT string_agg(DISTINCT who, ' ') FROM loopx_fleet.event WHERE what ~ '^(approved|started|paused|continued)'"); who != w.Role(ledgertest.Second) {
				t.Error("recorded for", who)
			}
		})
	}
}

// play answers as agents whose Goals reach a state.
func play(t *testing.T, agents ledgertest.Agents, state fleet.State) {
	const code = "legacy_read_only_in_loopx_2_1"
	previewed := func(i fleet.Item) bool { return i.Progress.State == fleet.Waiting }
	switch state {
	case fleet.Held:
		agents.Say(t, fleet.Progress{State: state, Findings: []fleet.Finding{{Code: code, Record: "crane", Acceptable: true}}}, previewed)
	case fleet.Ready:
		agents.Say(t, fleet.Progress{State: state}, previewed)
	default:
		agents.Say(t, fleet.Progress{State: fleet.Settled, RollbackHolds: []string{code}}, func(i fleet.Item) bool { return i.Released != nil && i.Progress.State == fleet.Ready })
		agents.Check(t, fleet.Health{Failed: state == fleet.Unhealthy, Code: "selected_store_missing"})
	}
}

// drafted makes the plan spring, whose two Goals are ready.
func (w *world) drafted(t *testing.T) ledgertest.Agents {
	t.Helper()
	agents := w.Agents(t, "east", "north")
	for host := range agents {
		agents.Report(t, host, fleet.Goal{Key: fleet.Key{Registry: "harbour", Goal: "crane"}, Authority: "legacy", Live: true})
	}
	_, err := control.Draft(t.Context(), w.ledger, fleet.Plan{Name: "spring", Target: "sqlite", Limits: fleet.Limits{Stall: time.Second, Second: true, Waves: "1,rest"}}, fleet.Filter{}, nil)
	require.NoError(t, err)
	play(t, agents, fleet.Ready)
	return agents
}

func TestSkippingOnThePage(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.drafted(t)
	operator, action := w.signedIn(t, ledgertest.Operator), "/plans/spring/skip?goal=east/harbour/crane"
	_, form := operator.get(action)
	_, token, _ := strings.Cut(form, `name="token" value="`)
	token, _, _ = strings.Cut(token, `"`)
	if status, _ := operator.post(action, "token", token); status == http.StatusOK {
		t.Error("a Goal was skipped without a reason")
	}
	if _, page := operator.post(action, "token", token, "reason", "it moves later"); !strings.Contains(page, "skipped east/harbour/crane: it moves later") {
		t.Error(page)
	}
}

func TestWhoCanPress(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.Fill(t, 20, "1 second")
	operator, viewer := w.signedIn(t, ledgertest.Operator), w.signedIn(t, ledgertest.Viewer)
	token := func(p *person) string {
		r := httptest.NewRequest(http.MethodGet, p.at, nil)
		r.AddCookie(p.Jar.Cookies(r.URL)[0])
		return formToken(r)
	}
	for _, c := range []struct {
		who         *person
		token, site string
		status      int
		phase       string
	}{
		{viewer, token(viewer), "same-origin", http.StatusForbidden, "running"},
		{operator, "", "", http.StatusForbidden, "running"},
		{operator, token(viewer), "", http.StatusForbidden, "running"},
		{operator, token(operator), "cross-site", http.StatusForbidden, "running"},
		{operator, token(operator), "same-origin", http.StatusOK, "paused"},
	} {
		c.who.get("/plans/spring/pause?token=" + c.token) // a preview changes nothing
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, c.who.at+"/plans/spring/pause", strings.NewReader("token="+c.token))
		require.NoError(t, err)
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header.Set("Sec-Fetch-Site", c.site)
		if status, _ := c.who.read(c.who.Do(r)); status != c.status || w.DB.Text(t, "SELECT phase FROM loopx_fleet.plan") != c.phase {
			t.Errorf("token %q from %q: status %d", c.token, c.site, status)
		}
	}
}

// An agent dies during a freeze, before it could report one.
func TestASilentAgentsGoalsAreUnknown(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.drafted(t).Say(t, fleet.Progress{State: fleet.Running}, func(i fleet.Item) bool { return i.Host == "east" })
	w.DB.Exec(t, "UPDATE loopx_fleet.request SET released_at = now()", "UPDATE loopx_fleet.agent SET seen_at = now() - interval '46 seconds'")
	s, err := w.ledger.Snapshot(t.Context(), "")
	require.NoError(t, err)
	record, err := w.ledger.Record(t.Context(), "spring")
	require.NoError(t, err)
	if alarm := Alarm(s); ledgertest.Reason(alarm) != "goal_state_unknown" || !strings.Contains(alarm.Error(), "east/harbour/crane") ||
		record.Goals[0].Standing != fleet.GoalUnknown || record.Goals[1].Standing != fleet.GoalLive {
		t.Errorf("%v, %+v", alarm, record.Goals)
	}
	var exported bytes.Buffer
	writeMetrics(&exported, s)
	_, page := w.signedIn(t, ledgertest.Viewer).get("/")
	for _, want := range []string{"\nloopx_fleet_alarm 1\n", "\nloopx_fleet_unknown_goals 1\n", "<h1>The state of 1 Goal is unknown"} {
		if !strings.Contains(exported.String()+page, want) || strings.Contains(page, "No Goal is frozen") {
			t.Errorf("want %q, and no all-clear", want)
		}
	}
}

func TestBoardNamesStoresAndReasonsInWords(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.drafted(t)
	w.DB.Exec(t, "UPDATE loopx_fleet.goal SET authority = 'legacy', agents_can_work = 'no', "+
		"problem = 'legacy_read_only_in_loopx_2_1' WHERE host = 'east'")

	_, page := w.signedIn(t, ledgertest.Viewer).get("/")

	require.Contains(t, page, "<td>Markdown files</td>")
	require.Contains(t, page, `<option value="legacy">Markdown files</option>`)
	require.Regexp(t, `LoopX[^<]+ \(legacy_read_only_in_loopx_2_1\)`, page)
}

func TestBannerCountsOnlyGoalsThatTheListShowsAsUnknown(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		lastReport string
		state      fleet.State
		want       int
	}{
		"blocked while moving": {"agents_can_work = 'no'", fleet.Running, 1},
		"frozen while moving":  {"live = false, frozen_since = now()", fleet.Running, 0},
		"blocked and idle":     {"agents_can_work = 'no'", fleet.Ready, 0},
	} {
		w := newWorld(t)
		w.drafted(t).Say(t, fleet.Progress{State: c.state}, func(i fleet.Item) bool { return i.Host == "east" })
		w.DB.Exec(t, "UPDATE loopx_fleet.request SET released_at = now()",
			"UPDATE loopx_fleet.goal SET "+c.lastReport+" WHERE host = 'east'",
			"UPDATE loopx_fleet.agent SET seen_at = now() - interval '3 minutes' WHERE host = 'east'")
		viewer := w.signedIn(t, ledgertest.Viewer)

		_, page := viewer.get("/?state=unknown")

		require.Equal(t, c.want, strings.Count(page, "The state of 1 Goal is unknown</h"), name)
		require.Equal(t, c.want == 0, strings.Contains(page, "No Goal matches"), name)
	}
}

func TestStartAndApprovalShowWhatARehearsalHasNamed(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	agents := w.drafted(t)
	operator := w.signedIn(t, ledgertest.Second)
	require.NoError(t, control.Limit(t.Context(), w.ledger, "spring", func(l fleet.Limits) (fleet.Limits, error) {
		l.Rehearse = true
		return l, nil
	}))
	play(t, agents, fleet.Ready)
	_, page := operator.get("/plans/spring/approve")
	require.NotContains(t, page, "After the move")
	change := fleet.Finding{Code: "advice_differs", Record: "ana is offered todo_b instead of todo_a"}
	ready := fleet.Progress{State: fleet.Ready, Findings: []fleet.Finding{change}}
	agents.Say(t, ready, func(fleet.Item) bool { return true })
	plan, _, err := control.Look(t.Context(), w.ledger, "spring")
	require.NoError(t, err)
	require.NoError(t, control.Approve(t.Context(), w.As(t, ledgertest.Second), "spring", plan.Digest))

	for _, action := range []string{"approve", "start"} {
		_, page = operator.get("/plans/spring/" + action)

		require.Contains(t, page, change.Record, action)
	}
}

func TestTermsOfAMoveToPostgreSQLNameTheHook(t *testing.T) {
	require.Contains(t, fmt.Sprint(Terms(fleet.Plan{Target: "postgresql"}, nil)), "the hook")
	require.NotContains(t, fmt.Sprint(Terms(fleet.Plan{Target: "sqlite"}, nil)), "the hook")
}
