//go:build faultinject

package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/advicetest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

const galleryDir = "testdata/failures"

// galleryCase is one failure of the gallery. README.md in galleryDir explains its fields.
type galleryCase struct {
	header string // the lines above the screen
	fields map[string]string
	screen string
}

func parseGalleryCase(text string) galleryCase {
	c := galleryCase{fields: map[string]string{}}
	for line := range strings.Lines(text) {
		c.header += line
		if typed, is := strings.CutPrefix(line, "$ "); is {
			c.fields["typed"] = strings.TrimSpace(typed)
			break
		}
		name, value, _ := strings.Cut(line, ": ")
		c.fields[name] = strings.TrimSpace(c.fields[name] + "\n" + value)
	}
	c.screen = strings.TrimPrefix(text, c.header)
	return c
}

func TestFailureGallery(t *testing.T) {
	t.Parallel()
	paths, err := filepath.Glob(filepath.Join(galleryDir, "*.txtar"))
	require.NoError(t, err)
	require.NotEmpty(t, paths)
	for _, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txtar"), func(t *testing.T) {
			t.Parallel()
			runGalleryPage(t, path)
		})
	}
}

func runGalleryPage(t *testing.T, path string) {
	page, err := txtar.ParseFile(path)
	require.NoError(t, err)
	if *update {
		t.Cleanup(func() { assert.NoError(t, os.WriteFile(path, txtar.Format(page), 0o644)) })
	}
	for i, file := range page.Files {
		t.Run(file.Name, func(t *testing.T) {
			t.Parallel()
			c := parseGalleryCase(string(file.Data))
			got := newGalleryHost(t, c.fields["goal"]).failAndFollow(c)
			if *update {
				page.Files[i].Data = []byte(c.header + got)
				return
			}
			if !slices.Equal(strings.Fields(c.screen), strings.Fields(got)) { // a longer time or size can move a line break
				assert.Equal(t, c.screen, got, "run with -update, and read the difference")
			}
		})
	}
}

// galleryHost is a machine with one small Goal, and a shell that keeps its variables between commands.
type galleryHost struct {
	clitest.Host
	stableNames []string // pairs of a text that differs between runs, and its replacement
}

func newGalleryHost(t *testing.T, goal string) *galleryHost {
	kind, hasServer := strings.CutSuffix(goal, ", with a server")
	var home string
	switch kind {
	case "journal":
		home = fixture.Copy(t, "promoted-1.2.4")
	case "Markdown":
		bakery := fixture.NewBakery(t, fixture.BakeryState)
		bakery.AddLeases(t, 1, "released", "batch/%d")
		home = bakery.Dir
	default:
		home = fixture.Case(t, kind)
	}
	functions, err := filepath.Abs(filepath.Join(galleryDir, "functions.sh"))
	require.NoError(t, err)
	h := &galleryHost{stableNames: []string{home, "~"}}
	h.Host = clitest.Host{T: t, Home: home, Dir: filepath.Join(home, "project")}.
		With("FUNCTIONS="+functions, "LOOPX_MIGRATE_PROGRESS=none", "NO_COLOR=1", "TZ=UTC")
	if hasServer {
		h.addServer(t)
	}
	t.Cleanup(func() { h.Shell(inGalleryShell("release; chmod -R u+rwX ~")) })
	return h
}

// addServer gives the host an empty database that belongs to an ordinary role with a password.
func (h *galleryHost) addServer(t *testing.T) {
	db := pgtest.New(t)
	role := db.Role(t, "team")
	db.Exec(t, "ALTER DATABASE "+db.Name+" OWNER TO "+role)
	links, err := os.MkdirTemp("", "link") // a socket's path must be short
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, os.RemoveAll(links)) })
	port := strconv.Itoa(db.Port())
	h.Host = h.With("LOOPX_MIGRATE_POSTGRES="+db.URL(role, 0), "LOOPX_MIGRATE_TENANT=acme", "URL="+db.URL(role, 0),
		"ROLE="+role, "DATABASE="+db.Name, "PORT="+port, "SOCKETS="+db.Socket(), "LINK="+filepath.Join(links, "server"),
		"PSQL="+db.Program("psql"), "ADMIN="+db.DSN(pgtest.Admin))
	h.stableNames = append(h.stableNames, role, "team", db.Name, "loopx", links, "/run",
		":"+port, ":5432", "="+port, "=5432", "."+port, ".5432")
}

func inGalleryShell(script string) string { return ". \"$FUNCTIONS\"\n" + script }

// failAndFollow causes a failure, makes its remedy, and follows the printed commands. It returns the transcript.
func (h *galleryHost) failAndFollow(c galleryCase) string {
	h.Sh(inGalleryShell("set -e\n" + c.fields["before"]))
	log := filepath.Join(h.T.TempDir(), "answers")
	failed := h.With(answerLogVariable + "=" + log).Shell(inGalleryShell(c.fields["with"] + " " + c.fields["typed"]))
	transcript := failed.Text + h.describeAnswerForScripts(log, failed.Exit)
	assert.Empty(h.T, contradiction(failed.Text))
	_, err := parsePrintedCommands(failed.Text)
	assert.NoError(h.T, err)
	h.checkReportAgreesWithStatus()

	h.Sh(inGalleryShell("set -e\n" + c.fields["remedy"]))
	next := firstPrintedCommand(failed.Text)
	if c.fields["accepts"] != "" {
		commands := advisedCommand.FindAllStringSubmatch(failed.Text, -1)
		next = commands[len(commands)-1][1]
	}
	if corrected := c.fields["corrected"]; corrected != "" || c.fields["ends"] == "" {
		assert.Empty(h.T, next, "no command can help")
		next = corrected
	}
	if ends := c.fields["ends"]; ends != "" {
		transcript += "[followed: " + strings.Join(h.followCommands(next, ends), ", ") + "]\n"
	}
	return h.stabilize(transcript) + "\n"
}

// checkReportAgreesWithStatus writes the report of each Goal that has a manifest. It must not be green if status fails,
// and must be green for a migrated Goal that lacks only LoopX.
func (h *galleryHost) checkReportAgreesWithStatus() {
	manifests, err := filepath.Glob(filepath.Join(h.Home, "runtime/authority-transition/loopx-migrate/*/manifest.json"))
	require.NoError(h.T, err)
	for _, path := range manifests {
		program := "loopx-migrate --output json"
		if id := regexp.MustCompile(`"goal_id": ?"([^"]+)"`).FindSubmatch(e2e.ContentOf(h.T, path)); id != nil {
			program += " --goal-id " + string(id[1])
		}
		bundle := h.T.TempDir()
		report := h.Shell(inGalleryShell(program + " report --to " + bundle))
		status := h.Shell(inGalleryShell(program + " status"))
		if report.Exit != 0 && status.At("facts", "running") != nil {
			assert.Equal(h.T, "source_busy", report.Reason(), report.Text)
			continue
		}
		if report.Exit != 0 {
			assert.Contains(h.T, []string{"record_tampered", "privacy_scan_incomplete"}, report.Reason(), report.Text)
			continue
		}
		page := string(e2e.ContentOf(h.T, filepath.Join(bundle, "report.html")))
		isGreen := strings.Contains(page, greenBadge)
		isHealthy := status.Str("facts", "state") == "promoted" && !strings.Contains(status.Text, `"warnings"`) &&
			status.Str("facts", "health", "reason_code") == "loopx_unreachable"
		if status.Exit != 0 {
			assert.False(h.T, isGreen, "the report is green, but status says:\n%s", status.Text)
		} else if isHealthy && h.Shell(inGalleryShell(program+" manifest verify")).Exit == 0 {
			assert.True(h.T, isGreen, "the report of a healthy Goal is not green")
		}
	}
}

// describeAnswerForScripts returns what JSON output says of the last answer in a log.
func (h *galleryHost) describeAnswerForScripts(log string, exit int) string {
	text, err := os.ReadFile(log)
	require.NoError(h.T, err)
	lines := slices.Collect(strings.Lines(string(text)))
	var record advicetest.Record
	require.NoError(h.T, json.Unmarshal([]byte(lines[len(lines)-1]), &record))
	var a advicetest.Answer
	require.NoError(h.T, json.Unmarshal(record.JSON, &a))
	assert.Equal(h.T, exit, a.Exit)

	described := fmt.Sprintf("[exit status %d: %s]\n", exit, a.Reason)
	for _, step := range a.Steps() {
		described += "[step: " + strings.TrimPrefix(step.Shell, "loopx-migrate ") + "]\n"
		if step.Need != "" {
			described += "[  need: " + step.Need + "]\n"
		}
	}
	return described
}

// followCommands runs a command, and then the first that each screen prints, until one prints the text ends. None
// may fail. It returns their names.
func (h *galleryHost) followCommands(command, ends string) (names []string) {
	const mostCommands = 8 // a preview and an execution of each stage
	for range mostCommands {
		if command == "" {
			break
		}
		names = slices.Compact(append(names, e2e.CommandIn(strings.Fields(command))))
		r := h.runPrintedCommand(e2e.FilledIn(command))
		isHeldAdoption := strings.Contains(r.Text, "loopx-migrate adopt --accept") // adopt changes nothing unasked
		reportsBlockedGoal := command == "loopx-migrate status" && r.Exit == 6
		succeeded := isHeldAdoption || reportsBlockedGoal || assert.Zero(h.T, r.Exit, "%s\n%s", command, r.Text)
		if !succeeded || strings.Contains(r.Unwrapped(), ends) {
			return names
		}
		command = firstPrintedCommand(r.Text)
	}
	h.T.Errorf("the printed commands %q do not lead to %q", names, ends)
	return names
}

func (h *galleryHost) runPrintedCommand(command string) clitest.Result {
	if strings.Contains(command, "--follow") { // it would run until Ctrl-C
		command = strings.TrimSuffix(command, " --confirm")
	}
	if !strings.Contains(command, "--confirm") {
		return h.Shell(inGalleryShell(command))
	}
	return e2e.StartAtTerminal(h.T, h.Command("sh", "-c", inGalleryShell(command))).AgreeToEverything()
}

// advisedCommand matches a command on a line of its own.
var advisedCommand = regexp.MustCompile(`(?m)^  (loopx-migrate .*)$`)

func firstPrintedCommand(screen string) string {
	if found := advisedCommand.FindStringSubmatch(screen); found != nil {
		return found[1]
	}
	return ""
}

// varyingTexts are the patterns of what differs between runs, each with a value that stands for it.
var varyingTexts = [][2]string{
	{`sha256:[0-9a-f]{64}`, "sha256:DIGEST"},
	{`\b(op|mig|reh)-[0-9a-f]{16}`, "$1-0123456789abcdef"},
	{`\b[0-9a-f]{32,}\b`, "0123abcd"},
	{`\.tmp-[0-9a-f-]+`, ".tmp"},
	{`\d{4}-\d\d-\d\d[ T]\d\d:\d\d(:[\d.]+Z?)?`, "2026-03-01 14:30"},
	{`, \d{4}-\d\d-\d\d;`, ", 2026-03-01;"},
	{`over on \d{4}-\d\d-\d\d`, "over on 2026-03-01"},
	{`for another [\dhms]+`, "for another 5m0s"},
	{`since (\d+ \w+ )?\d\d:\d\d \([^)]*\)`, "since 14:30 (2 s)"},
	{`(process |PID |\[)\d+`, "${1}4242"},
	{`(about|downtime|after) [\d.]+ ?m?s\b`, "$1 50 ms"},
	{`[\d.]+ [kMGT]i?B`, "40 kB"},
	{`os:[a-z_][a-z0-9_-]*`, "os:ana"},
}

func (h *galleryHost) stabilize(text string) string {
	text = strings.NewReplacer(h.stableNames...).Replace(text)
	for _, varying := range varyingTexts {
		text = regexp.MustCompile(varying[0]).ReplaceAllString(text, varying[1])
	}
	return text
}
