package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/child"
	"github.com/loopx-project/loopx-migrate/internal/fleet/demo"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/selftest/tour"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// victim is a Goal whose plan is done.
type victim struct {
	testing.TB
	program   child.Program
	place     authority.Place
	stateFile string
	server    pgtest.Database
}

// condition is what happens to a victim. Its name is also that of the victim's host and plan.
type condition struct {
	name, from, to string
	apply          func(victim)
	standing       fleet.Standing
	code           string // of the failed check; "" if agents can work
}

var conditions = []condition{
	{"store-gone", "file", "sqlite", func(v victim) {
		require.NoError(v.TB, os.Rename(v.place.SQLiteDir(), v.place.SQLiteDir()+".away"))
	}, fleet.GoalUnreadable, "selected_store_missing"},
	{"root-unmounted", "legacy", "sqlite", func(v victim) {
		require.NoError(v.TB, os.Rename(v.place.Root(), v.place.Root()+".away"))
	}, fleet.GoalLive, "moved_elsewhere"},
	{"rolled-back", "file", "sqlite", func(v victim) {
		if answer, line := v.program.Preview(v.Context(), "rollback"); line == nil || v.program.Execute(v.Context(), line).Exit != 0 {
			v.Fatalf("%+v", answer)
		}
	}, fleet.GoalLive, "moved_elsewhere"},
	{"work-outside", "legacy", "sqlite", func(v victim) {
		text, err := os.ReadFile(v.stateFile)
		require.NoError(v.TB, err)
		const todo = "- [ ] [P1] Typed after the move\n  <!-- loopx:todo todo_id=todo_aaaaaaaaaaaa role=agent status=open -->\n"
		writeFile(v.TB, v.stateFile, strings.Replace(string(text), "## Agent Todo\n", "## Agent Todo\n"+todo, 1))
	}, fleet.GoalLive, "work_outside_authority"},
	{"server-read-only", "file", "postgresql", func(v victim) {
		v.server.Exec(v.TB, "ALTER DATABASE postgres SET default_transaction_read_only = on")
	}, fleet.GoalUnreadable, "provider_write_unavailable"},
	{"server-down", "file", "postgresql", func(v victim) { v.server.Cluster.Kill() }, fleet.GoalUnreadable, "selected_store_unreadable"},
	// Last, because the metrics have only the newest plans that are done and healthy.
	{"untouched", "file", "sqlite", func(victim) {}, fleet.GoalLive, ""},
}

// Real agents move a Goal for each condition. Every reporter of the fleet must then follow loopx-migrate's answer.
func TestReportersFollowTheVerdict_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	pgtest.Server(t)
	// An outage has to last for a minute.
	rows := slices.DeleteFunc(slices.Clone(conditions), func(c condition) bool { return c.to == "postgresql" && !fixture.Long() })
	var names []string
	for _, c := range rows {
		names = append(names, c.name)
	}
	site, err := demo.New(t.Context(), filepath.Join(binaries(t), "loopx-fleet"), names...)
	t.Cleanup(func() { require.NoError(t, site.Close()) })
	require.NoError(t, err)
	o := &operator{t: t, site: site, began: time.Now()}
	page, err := site.Serve()
	require.NoError(t, err)
	var victims []victim
	for i, c := range rows {
		victims = append(victims, o.lay(site.Hosts[i], c))
	}
	o.moveAll(rows)
	if s := o.run("status"); s.Exit != 0 {
		t.Fatal(s.Sentence)
	}
	for i, c := range rows {
		site.Hosts[i].Kill() // a new agent surveys at once
		c.apply(victims[i])
		require.NoError(t, site.Hosts[i].Start())
	}
	o.waitUntil(5*time.Minute, func(f fleet.Snapshot) bool { return len(f.Trouble) == len(rows)-1 })

	get := o.browser(page)
	metrics := get("/metrics")
	if !strings.Contains(metrics, "loopx_fleet_alarm 1\n") {
		t.Error("no alarm in", metrics)
	}
	for _, c := range rows {
		state, exit := fleet.Settled, 0
		if c.code != "" {
			state, exit = fleet.Unhealthy, 6
		}
		status, shown := o.run("status", c.name), get("/?plan="+c.name)
		listed, recorded := o.goalOf(c.name), o.writeAndReadReport(c.name).Goals[0]
		agrees := func(g fleet.Entry) bool {
			return g.Standing == c.standing && g.Move.State == state && (c.code == "" || g.Move.Code == c.code)
		}
		for reporter, ok := range map[string]bool{
			"status":  status.Exit == exit && strings.Contains(status.Sentence, c.code),
			"goals":   agrees(listed),
			"report":  agrees(recorded),
			"page":    strings.Contains(shown, "failed its health check</h") == (exit != 0) && strings.Contains(shown, c.code),
			"metrics": strings.Contains(metrics, fmt.Sprintf(`{plan=%q,verb="cutover",wave="1",state=%q} 1`, c.name, state)),
		} {
			if !ok {
				t.Errorf("%s: %s does not say %s, %s, %q; the Goal is %+v, %+v", c.name, reporter, c.standing, state, c.code, listed, listed.Move)
			}
		}
	}
}

// lay gives a host the Goal of a condition and starts its agent.
func (o *operator) lay(h *demo.Host, c condition) victim {
	t := o.t
	v := victim{TB: t}
	if c.from == "legacy" {
		h.Registries = []string{filepath.Join(fixture.Copy(t, "legacy/soft"), "project", ".loopx", "registry.json")}
	} else {
		require.NoError(t, h.Lay())
	}
	if c.to == "postgresql" {
		server, err := tour.Server(t.Context())
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, server.Remove()) })
		v.server = pgtest.Database{Cluster: &pgtest.Cluster{Cluster: server}, Name: "postgres"}
		h.Flags = []string{"--postgres=" + server.URL("postgres", "loopx_admin"), "--tenant=harbour"}
	}
	set, err := locate.Open(locate.Choice{Registry: h.Registries[0]}, locate.Environment)
	require.NoError(t, err)
	home, err := set.Home(set.IDs[0])
	require.NoError(t, errors.Join(err, h.Start()))
	v.place, v.stateFile = home.Place, home.Registration.StateFile
	v.program = child.Program{Path: filepath.Join(binaries(t), "loopx-migrate"), Globals: []string{"--registry=" + h.Registries[0]},
		Env: append(os.Environ(), "LOOPX_MIGRATE_LOOPX=none")}
	return v
}

// moveAll runs a plan for each condition until all are done.
func (o *operator) moveAll(rows []condition) {
	all := func(are func(fleet.PlanState) bool) {
		o.waitUntil(3*time.Minute, func(f fleet.Snapshot) bool {
			return !slices.ContainsFunc(f.Plans, func(p fleet.PlanState) bool { return !are(p) })
		})
	}
	o.waitUntil(3*time.Minute, func(f fleet.Snapshot) bool { return counted(f) == len(rows) })
	for _, c := range rows {
		o.mustRun("plan", c.name, "--host", c.name, "--to", c.to, "--max-stall", "1m", "--soak", "0s", "--writers-stopped")
	}
	all(func(p fleet.PlanState) bool { return p.States()[fleet.Ready]+p.States()[fleet.Held] == 1 })
	for _, c := range rows {
		holds := map[string][]string{"legacy": {"loopx_0_5_1_seen"}, "postgresql": {"needs_service_runtime", "rehearsal_missing"}}
		if codes := slices.Concat(holds[c.from], holds[c.to]); codes != nil {
			o.mustRun(append([]string{"accept", c.name, "--owner", "the test", "--reason", "the Goal is disposable"}, codes...)...)
		}
	}
	all(func(p fleet.PlanState) bool { return p.States()[fleet.Ready] == 1 })
	for _, c := range rows {
		o.mustRun("start", c.name, "--digest", o.mustRun("start", c.name).Facts.Start.Digest, "--execute")
	}
	all(func(p fleet.PlanState) bool { return p.Phase == fleet.Done })
}

// goalOf is the first row of the goals command for a host.
func (o *operator) goalOf(host string) fleet.Entry {
	var answer struct{ Facts struct{ Goals []fleet.Entry } }
	out, err := o.site.Run(o.t.Context(), "--output=json", "goals", "--host", host)
	require.NoError(o.t, errors.Join(err, json.Unmarshal([]byte(out), &answer)))
	return answer.Facts.Goals[0]
}

// browser signs in to the page, and returns a function that reads from it.
func (o *operator) browser(page string) func(path string) string {
	jar, err := cookiejar.New(nil)
	require.NoError(o.t, err)
	client, page := &http.Client{Jar: jar}, strings.TrimSuffix(page, "/")
	read := func(answer *http.Response, err error) string {
		require.NoError(o.t, err)
		text, err := io.ReadAll(answer.Body)
		require.NoError(o.t, errors.Join(err, answer.Body.Close()))
		return string(text)
	}
	read(client.PostForm(page+"/sign-in", url.Values{"name": {demo.Operator}, "password": {o.site.Server.Password}, "to": {"/healthz"}}))
	return func(path string) string {
		request, err := http.NewRequestWithContext(o.t.Context(), http.MethodGet, page+path, nil)
		require.NoError(o.t, err)
		request.SetBasicAuth(demo.Operator, o.site.Server.Password)
		return read(client.Do(request))
	}
}
