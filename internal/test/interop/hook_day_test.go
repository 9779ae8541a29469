//go:build interop && linux

package interop

import (
	"encoding/json"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// hookedLives is lives for a host whose agents type plain LoopX. It calls a function before the evening and before the night.
func (h *host) hookedLives(w *worker, evening, night func()) []clitest.Result {
	h.t.Helper()
	part := func(script string) []clitest.Result {
		only := *w
		only.scripts = map[string][][]string{"day": w.scripts[script]}
		answers := h.lives(&only)
		for i, line := range w.scripts[script] {
			if a := answers[i]; slices.Contains(line[:slices.Index(line, "=")], "refused") != (a.Exit != 0) {
				h.t.Errorf("%q ended with %d: %s", a.Argv, a.Exit, a.Text)
			}
		}
		return answers
	}
	answers := part("day")
	evening()
	answers = append(answers, part("evening")...)
	night()
	return append(answers, part("night")...)
}

// keepsSecret fails if LoopX's background process or the gateway has a secret in its environment or arguments.
// The commands that LoopX runs for an agent inherit from the former.
func (h *host) keepsSecret(secret string) {
	h.t.Helper()
	all, err := filepath.Glob("/proc/[0-9]*")
	clitest.Must(h.t, err)
	var seen string
	for _, process := range all {
		environ, _ := os.ReadFile(filepath.Join(process, "environ")) // it may have ended
		if strings.Contains("\x00"+string(environ), "\x00HOME="+h.home+"\x00") {
			args, _ := os.ReadFile(filepath.Join(process, "cmdline"))
			seen += string(args) + string(environ)
		}
	}
	if !strings.Contains(seen, "plain.cjs") || !strings.Contains(seen, "exec-gateway") {
		h.t.Error("the background process with the hook, or its gateway, is not running")
	}
	if strings.Contains(seen, secret) {
		h.t.Error("a process of the agents has the secret in its environment or arguments")
	}
}

// TestDayWithTheHook_Slow: plain LoopX in an emptied environment gives the same answers on a shared Goal as on a
// local one, through a cutover and a rollback. The local day leaves a background process without the hook.
func TestDayWithTheHook_Slow(t *testing.T) {
	t.Parallel()
	w := newWorker(t, installed.loopx)
	morning := w.save()
	user := newHost(w.goal, nil)
	user.release, _ = privateLoopX(t)
	// TMPDIR and the mark keep the background processes within the test.
	user.agent = []string{"env", "-i", "HOME=" + user.home, "PATH=" + os.Getenv("PATH"), "LOOPX_USAGE_PING=0", compileCache(), "TMPDIR=" + user.home, runMark + "=" + installed.mark}
	want := user.hookedLives(w, func() {}, func() {})
	nextMorning := func(t *testing.T) *host {
		h := *user
		h.t = t
		h.restore(morning)
		return &h
	}

	t.Run("PostgreSQL", func(t *testing.T) {
		h := nextMorning(t)
		h.server = newSharedServer(t, "v0")
		h.connectAgents()
		h.moveToServer()
		got := h.hookedLives(w, func() { h.keepsSecret(agentsPassword) }, func() { h.execute("rollback") })
		sameDay(t, want, got)
		if source := got[0].Str("authority_read", "source_authority"); source != "postgresql_v0" {
			t.Errorf("the day began on %q: %s", source, got[0].Text)
		}
		h.migrateLocally("--loopx", h.release, "hook", "--remove", "--yes").OK(t)
	})

	t.Run("joined host", func(t *testing.T) {
		h := nextMorning(t)
		// The Goal moves to another host, and this one joins it in the same folder: answers name paths.
		elsewhere := emptyGoal(t)
		elsewhere.restore(morning)
		replaceIn(t, elsewhere.registry(), h.root, elsewhere.root)
		for _, gone := range []string{"project/.loopx", "runtime/authority", "runtime/authority-transition"} {
			clitest.Must(t, os.RemoveAll(filepath.Join(h.root, gone)))
		}
		desk := newService(elsewhere, nil)
		h.join(desk.migrateLocally("invite", "laptop", "--address", desk.address).OK(t).Str("facts", "invitation")).OK(t)
		h.migrateLocally("--loopx", h.release, "hook", "--yes").OK(t)
		var link struct{ Token string }
		text, err := os.ReadFile(filepath.Join(h.runtime(), "authority-transition", "loopx-migrate", h.hash[:16], "service", "link.json"))
		clitest.Must(t, err)
		clitest.Must(t, json.Unmarshal(text, &link))

		got := h.hookedLives(w, func() {
			h.keepsSecret(link.Token)
			desk.migrateLocally("cutover", "--to", "file:", "--max-stall=5m", "--yes").OK(t)
		}, func() { desk.migrateLocally("rollback", "--max-stall=5m", "--yes").OK(t) })
		for _, a := range want {
			dropKey(a.Fields, "storage_target") // some answers repeat the registry, from which join removes it
		}
		sameDay(t, want, got)
	})
}

// TestDashboardWithTheHook_Slow: the feed shows another host's Todo, and keeps the local Goal when the service stops.
func TestDashboardWithTheHook_Slow(t *testing.T) {
	t.Parallel()
	u, desk, stopService := newPlainUser(t)
	u.migrate("hook", "--yes").OK(t)
	u.plainLoopX(u.local, localGoal, "todo add", "--role", "agent", "--text", "[P1] Water the beans").OK(t)
	desk.loopx("todo", "add", "--goal-id", goalID, "--role", "agent", "--text", "[P1] Grease the winch").OK(t)

	free, err := net.Listen("tcp", "127.0.0.1:0") // LoopX does not say which port it got for 0
	clitest.Must(t, err)
	_, port, _ := strings.Cut(free.Addr().String(), ":")
	clitest.Must(t, free.Close())
	dashboard := testHost(t).Start("env", "-i", "HOME="+u.Home, "PATH="+os.Getenv("PATH"), "LOOPX_USAGE_PING=0", compileCache(), "TMPDIR="+u.Home, runMark+"="+installed.mark,
		u.loopxProgram, "serve-status", "--port", port, "--scan-root", t.TempDir())
	dashboard.AwaitText("Serving LoopX status")
	feed := func() string {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://127.0.0.1:"+port+"/status.json", http.NoBody)
		clitest.Must(t, err)
		response, err := http.DefaultClient.Do(request)
		clitest.Must(t, err)
		defer func() { clitest.Must(t, response.Body.Close()) }()
		body, err := io.ReadAll(response.Body)
		if err != nil || response.StatusCode != http.StatusOK {
			t.Fatalf("the feed answers %s (%v): %s", response.Status, err, body)
		}
		return string(body)
	}

	if text := feed(); !strings.Contains(text, "Grease the winch") || !strings.Contains(text, "Water the beans") || strings.Contains(text, "gateway_unreachable") {
		t.Errorf("with the service: %s", text)
	}
	stopService()
	if text := feed(); !strings.Contains(text, "Water the beans") || !strings.Contains(text, "gateway_unreachable") {
		t.Errorf("without the service: %s", text)
	}
}
