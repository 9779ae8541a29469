package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// TestMain lets the test binary be the program, by its name.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "loopx-fleet" {
		main()
	}
	status := pgtest.Main(m)
	_ = os.RemoveAll(builds.dir) // a temporary folder, or none
	os.Exit(status)
}

// runs a command line in this process.
func runs(ctx context.Context, t *testing.T, site *ledgertest.Site, who string, args ...string) (exit int, out, complaint string) {
	t.Helper()
	var stdout, stderr bytes.Buffer
	e := &env{program: "loopx-fleet", stdout: &stdout, stderr: &stderr}
	exit = e.run(ctx, append([]string{"--database", site.URL(who)}, args...))
	return exit, stdout.String(), stderr.String()
}

func TestStatus(t *testing.T) {
	fixture.SkipIfShort(t)
	site := ledgertest.New(t, "east", "north")
	site.Fill(t, 400, "0 seconds")
	exit, out, complaint := runs(t.Context(), t, site, ledgertest.Viewer, "status")
	if exit != 0 || complaint != "" || !strings.HasPrefix(out, "The plan spring is stopped. ") || !strings.Contains(out, "\n1 Goal is frozen while moving. The longest for ") {
		t.Errorf("exit %d %s\n%s", exit, complaint, out)
	}
	site.DB.Exec(t, "UPDATE loopx_fleet.goal SET frozen_since = now() - interval '73 hours' WHERE frozen_since IS NOT NULL")
	exit, out, complaint = runs(t.Context(), t, site, ledgertest.Viewer, "status", "spring")
	if exit != 6 || !strings.Contains(complaint, "goal_frozen") || !strings.HasPrefix(out, "1 Goal is FROZEN for 3 days. Nobody can write to ") ||
		!strings.Contains(complaint, " goals --state frozen\n") || !strings.Contains(complaint, " retry spring north/harbour/anchor-000099\n") || !strings.Contains(out, "wave 2") {
		t.Errorf("exit %d %s\n%s", exit, complaint, out)
	}
	exit, out, _ = runs(t.Context(), t, site, ledgertest.Viewer, "status", "--output", "json")
	var answer struct {
		Exit  int
		Facts struct {
			Fleet struct{ Plans []struct{ Name string } }
		}
	}
	if err := json.Unmarshal([]byte(out), &answer); err != nil || exit != 6 || answer.Exit != 6 || answer.Facts.Fleet.Plans[0].Name != "spring" {
		t.Errorf("exit %d, %v: %.500s", exit, err, out)
	}
	if exit, _, complaint := runs(t.Context(), t, site, ledgertest.Viewer, "status", "autumn"); exit != 3 || !strings.Contains(complaint, "plan_unknown") {
		t.Error(exit, complaint)
	}
}

func TestGoals(t *testing.T) {
	site := ledgertest.New(t, "east", "north")
	site.Fill(t, 400, "1 second")
	exit, out, complaint := runs(t.Context(), t, site, ledgertest.Viewer, "goals", "--state", "given_back")
	if exit != 0 || !strings.Contains(out, "north/harbour/anchor-000099") || !strings.Contains(out, "stall_exceeded") || !strings.HasSuffix(out, "\n1 Goal.\n") {
		t.Error(exit, complaint, out)
	}
	exit, out, _ = runs(t.Context(), t, site, ledgertest.Viewer, "goals", "--sort", "size", "--limit", "2")
	if lines := strings.Split(out, "\n"); exit != 0 || len(lines) != 5 || !strings.HasPrefix(lines[1], "east/harbour/crane-000400") || lines[3] != "2 of 400 Goals; --limit 400 shows all." {
		t.Error(exit, out)
	}
	for _, args := range [][]string{{"goals", "--state", "lost"}, {"goals", "--limit", "0"}, {"goals", "--sort", "colour"}} {
		if exit, _, complaint := runs(t.Context(), t, site, ledgertest.Viewer, args...); exit != 2 {
			t.Error(args, exit, complaint)
		}
	}
}

// A page that others can reach has TLS; one of this host alone needs none, and ends with the program.
func TestServe(t *testing.T) {
	site := ledgertest.New(t)
	for _, args := range [][]string{{"--listen", "0.0.0.0:0"}, {"--listen", ":0"}, {"--tls-cert", "missing.pem"}, {"--tls-key", "missing.pem"}} {
		if exit, _, complaint := runs(t.Context(), t, site, ledgertest.Operator, append([]string{"serve"}, args...)...); exit != 2 {
			t.Error(args, exit, complaint)
		}
	}
	other := httptest.NewTLSServer(nil) // it has a certificate for 127.0.0.1
	defer other.Close()
	cert, key := files(t, other.TLS.Certificates[0])
	for scheme, more := range map[string][]string{"http": nil, "https": {"--tls-cert", cert, "--tls-key", key}} {
		served(t, site, other.Client(), scheme, more)
	}
}

// files writes a certificate and its key.
func files(t *testing.T, pair tls.Certificate) (cert, key string) {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	cert, key = filepath.Join(t.TempDir(), "cert.pem"), filepath.Join(t.TempDir(), "key.pem")
	for name, block := range map[string]*pem.Block{cert: {Type: "CERTIFICATE", Bytes: pair.Certificate[0]}, key: {Type: "PRIVATE KEY", Bytes: der}} {
		if err := os.WriteFile(name, pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return cert, key
}

// served starts a server, asks it whether it runs, and ends it.
func served(t *testing.T, site *ledgertest.Site, client *http.Client, scheme string, more []string) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	out, says := io.Pipe()
	var complaint bytes.Buffer
	go func() {
		e := &env{program: "loopx-fleet", stdout: says, stderr: &complaint}
		exit := e.run(ctx, append([]string{"--database", site.URL(ledgertest.Operator), "serve", "--listen", "127.0.0.1:0"}, more...))
		says.CloseWithError(fmt.Errorf("exit %d", exit))
	}()
	lines := bufio.NewReader(out)
	line, err := lines.ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	page := strings.TrimSpace(strings.TrimPrefix(line, "The page is at "))
	if !strings.HasPrefix(page, scheme+"://127.0.0.1:") {
		t.Error(line)
	}
	answer, err := client.Get(page + "/healthz")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if text, err := io.ReadAll(answer.Body); err != nil || string(text) != "ok\n" {
		t.Errorf("%q, %v", text, err)
	}
	stop()
	rest, err := io.ReadAll(lines)
	if err == nil || err.Error() != "exit 0" || !strings.HasPrefix(string(rest), "Stopped.") {
		t.Errorf("%q, %v, %s", rest, err, &complaint)
	}
}

// A watch ends with Ctrl-C, as its last look did.
func TestWatch(t *testing.T) {
	site := ledgertest.New(t, "east")
	site.Fill(t, 100, "73 hours")
	for _, want := range []int{6, 0} {
		ctx, stop := context.WithCancel(t.Context())
		out := &once{stop: stop}
		e := &env{program: "loopx-fleet", stdout: out, stderr: io.Discard}
		if exit := e.run(ctx, []string{"--database", site.URL(ledgertest.Viewer), "status", "--watch"}); exit != want || strings.Contains(out.text.String(), "FROZEN for 3 days") != (want == 6) {
			t.Errorf("exit %d, want %d: %s", exit, want, out.text.String())
		}
		site.DB.Exec(t, "UPDATE loopx_fleet.goal SET live = true, frozen_since = NULL")
	}
}

// once is a person who presses Ctrl-C after the first look.
type once struct {
	text strings.Builder
	stop func()
}

func (o *once) Write(text []byte) (int, error) {
	defer o.stop()
	return o.text.Write(text)
}

// What a person mistypes is answered, with a line that can be pasted.
func TestMistakes(t *testing.T) {
	site := ledgertest.New(t, "east")
	exit, _, complaint := runs(t.Context(), t, site, ledgertest.Viewer, "goals", "x")
	if exit != 2 || !strings.Contains(complaint, "stray_argument") {
		t.Error(exit, complaint)
	}
	if exit, out, _ := runs(t.Context(), t, site, ledgertest.Viewer, "--version"); exit != 0 || !strings.HasPrefix(out, "loopx-fleet ") {
		t.Error(exit, out)
	}
	if exit, _, complaint = runs(t.Context(), t, site, ledgertest.Viewer, "statsu"); exit != 2 || strings.Count(complaint, "--database") != 1 {
		t.Error(exit, complaint)
	}
	if exit, _, complaint = runs(t.Context(), t, site, "east", "serve"); exit != 3 || !strings.Contains(complaint, "permission_denied") {
		t.Error(exit, complaint)
	}
	wrong := strings.Replace(site.DB.URL(site.Role(ledgertest.Viewer), 0), site.DB.Password(), "wrong", 1)
	var stderr bytes.Buffer
	e := &env{program: "loopx-fleet", stdout: io.Discard, stderr: &stderr}
	if exit := e.run(t.Context(), []string{"--database", wrong, "host", "moved", "east"}); exit != 2 || !strings.Contains(stderr.String(), "password_on_command_line") ||
		strings.Contains(stderr.String(), "wrong") {
		t.Error(exit, stderr.String())
	}
	t.Setenv("LOOPX_FLEET_DATABASE", wrong)
	if exit := e.run(t.Context(), []string{"status"}); exit != 3 || !strings.Contains(stderr.String(), "sign_in_refused") {
		t.Error(exit, stderr.String())
	}
	for reason, words := range map[string][]string{"host_exists": {"east", site.Role("east")}, "role_unknown": {"west", "nobody"}} {
		if exit, _, complaint := runs(t.Context(), t, site, ledgertest.Owner, append([]string{"host", "add"}, words...)...); exit != 3 || !strings.Contains(complaint, reason) {
			t.Error(exit, complaint)
		}
	}
	if exit, _, complaint := runs(t.Context(), t, site, ledgertest.Operator, "host", "add", "west", "nobody"); exit != 3 || !strings.Contains(complaint, "only the owner") {
		t.Error(exit, complaint)
	}
	if exit, out, _ := runs(t.Context(), t, site, ledgertest.Viewer, "host", "list"); exit != 0 || !strings.Contains(out, "has never reported") {
		t.Error(exit, out)
	}
	if _, out, _ := runs(t.Context(), t, site, ledgertest.Viewer, "host", "list", "--output", "json"); !strings.Contains(out, `"command":"host list"`) {
		t.Error(out)
	}
}
