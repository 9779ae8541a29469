// Package nokvtest is a NoKV for tests: a child process that speaks the protocol of LoopX's
// helper and keeps documents in a folder. It can fail in the ways that a real one can.
package nokvtest

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	jsonv2 "github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Word, as the first argument of a test binary, makes it the child. Its TestMain calls Child first.
const Word = "nokv-child"

// Server is a folder of documents.
type Server struct{ Dir string }

// New makes a server with one workbench, whatever it is called.
func New(t testing.TB) Server {
	t.Helper()
	s := Server{t.TempDir()}
	s.Rotate(t, strings.Repeat("0a", 16))
	return s
}

// Rotate gives the workbench another incarnation, 32 hexadecimal digits.
func (s Server) Rotate(t testing.TB, incarnation string) { s.write(t, "incarnation", incarnation) }

// Break has the next OPERATION fail once: "OPERATION:HOW", see child.fail. "OPERATION@N:HOW" waits for
// the one that expects generation N, and "#N:HOW" is the Nth request from now on. Of several faults each
// waits for the one before it.
func (s Server) Break(t testing.TB, faults ...string) {
	s.write(t, "fault", strings.Join(faults, "\n"))
}

// Waits reports whether a fault is still to come.
func (s Server) Waits(t testing.TB) bool {
	t.Helper()
	planted, err := os.ReadFile(filepath.Join(s.Dir, "fault"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	return len(planted) > 0
}

// Publish is what a publish asked for.
type Publish struct {
	Expected    int64  `json:"expected_generation"` // 0 for null
	Incarnation string `json:"expected_workspace_incarnation_id"`
	Bytes       int    `json:"bytes"`
}

// Publishes are all that reached the server, whatever became of them.
func (s Server) Publishes(t testing.TB) (all []Publish) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(s.Dir, publishes))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	for line := range bytes.Lines(text) {
		var p Publish
		if err := json.Unmarshal(line, &p); err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
	return all
}

const publishes = "publishes"

// Remove has nothing stand at a path.
func (s Server) Remove(t testing.TB, path string) {
	t.Helper()
	if err := os.Remove(filepath.Join(s.Dir, name(path))); err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
}

// Put stores a document as that generation.
func (s Server) Put(t testing.TB, path string, generation int64, text []byte) {
	s.write(t, name(path), fmt.Sprintf("%d\n%s", generation, text))
}

// Rival has somebody else's document replace the one that the next publish was to replace.
func (s Server) Rival(t testing.TB, path string, generation int64, text []byte) {
	s.Put(t, "rival", generation, text)
	s.Break(t, "cas_publish_blob:rival "+name(path))
}

// Document returns what stands at a path, and its generation.
func (s Server) Document(t testing.TB, path string) (int64, []byte) {
	t.Helper()
	generation, text, err := child{dir: s.Dir}.read(path)
	if err != nil {
		t.Fatal(err)
	}
	return generation, text
}

// Generation is that of what stands at a path, 0 for nothing.
func (s Server) Generation(t testing.TB, path string) int64 {
	t.Helper()
	generation, _, err := child{dir: s.Dir}.read(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	return generation
}

// Command starts the child, and Client tells it where.
func (s Server) Command() []string { return []string{os.Args[0], Word} }

// Client is the configuration that the child is given.
func (s Server) Client() json.RawMessage {
	return fmt.Appendf(nil, `{"folder":%q,"object_store":{"secret_access_key":"hush-hush"}}`, s.Dir)
}

// Config writes a configuration file for this server.
func (s Server) Config(t testing.TB) string {
	t.Helper()
	text, err := json.Marshal(map[string]any{"command": s.Command(), "client": s.Client()})
	if err != nil {
		t.Fatal(err)
	}
	s.write(t, "config.json", string(text))
	return filepath.Join(s.Dir, "config.json")
}

func (s Server) write(t testing.TB, name, text string) {
	t.Helper()
	if err := replace(filepath.Join(s.Dir, name), []byte(text)); err != nil {
		t.Fatal(err)
	}
}

func replace(path string, text []byte) error {
	temporary := fmt.Sprintf("%s.%d", path, os.Getpid())
	return errors.Join(os.WriteFile(temporary, text, 0o600), os.Rename(temporary, path))
}

func name(path string) string { return filepath.Base(path) }

// Child serves and ends the process where this binary was started as the child.
func Child() {
	if len(os.Args) > 1 && os.Args[1] == Word {
		serve()
		os.Exit(0)
	}
}

type child struct{ dir string }

type fields map[string]any

type request struct {
	ID          any                     `json:"request_id"`
	Operation   string                  `json:"operation"`
	Config      struct{ Folder string } `json:"config"`
	Workbench   string                  `json:"workbench"`
	Path        string                  `json:"path"`
	Expected    int64                   `json:"expected_generation"`
	Incarnation string                  `json:"expected_workspace_incarnation_id"`
	Bytes       []byte                  `json:"bytes_base64"`
	OperationID string                  `json:"operation_id"`
	RevisionID  string                  `json:"artifact_revision_id"`
}

// members are those of LoopX's own requests, in all that it exchanged with its helper.
var members = map[string]string{
	"open": "config operation request_id", "store_identity": "operation request_id workbench", "read_blob": "operation path request_id workbench",
	"cas_publish_blob": "artifact_revision_id bytes_base64 expected_generation expected_workspace_incarnation_id operation operation_id path request_id workbench",
}

// asLoopX refuses what LoopX's own transport would not have sent.
func (r request) asLoopX(line []byte) error {
	var sent map[string]jsontext.Value
	if err := jsonv2.Unmarshal(line, &sent); err != nil {
		return err
	}
	if got := strings.Join(slices.Sorted(maps.Keys(sent)), " "); got != members[r.Operation] {
		return fmt.Errorf("%s has members %s", r.Operation, got)
	}
	id := func(text string) bool { return len(text) == 32 && strings.Trim(text, "0123456789abcdef") == "" }
	if r.Operation == "cas_publish_blob" && (!id(r.OperationID) || !id(r.RevisionID) || r.OperationID == r.RevisionID) {
		return errors.New("a publish needs two ids of its own")
	}
	return nil
}

func serve() {
	in, c := bufio.NewReaderSize(os.Stdin, 1<<20), child{}
	for {
		line, err := in.ReadBytes('\n')
		if err != nil {
			return
		}
		var r request
		if err := jsonv2.Unmarshal(line, &r, jsonv2.MatchCaseInsensitiveNames(true)); err != nil { // five times as fast on a document
			panic(err)
		}
		if err := r.asLoopX(line); err != nil {
			panic(err)
		}
		if r.Operation == "open" {
			c.dir = r.Config.Folder
		}
		answer := c.broken(r)
		answer["request_id"] = r.ID
		_ = json.NewEncoder(os.Stdout).Encode(answer) // a parent that is gone ends the child with its next line
	}
}

// broken answers, and does once what Break asked for.
func (c child) broken(r request) fields {
	if r.Operation == "cas_publish_blob" {
		c.note(Publish{r.Expected, r.Incarnation, len(r.Bytes)})
	}
	planted, _ := os.ReadFile(filepath.Join(c.dir, "fault"))
	fault, later, _ := strings.Cut(string(planted), "\n")
	what, how, _ := strings.Cut(fault, ":")
	n, counted := 0, strings.HasPrefix(what, "#")
	if counted {
		n, _ = strconv.Atoi(what[1:])
	}
	switch {
	case n > 1:
		later = strings.Replace(string(planted), what, fmt.Sprintf("#%d", n-1), 1)
	case !counted && what != r.Operation && what != fmt.Sprintf("%s@%d", r.Operation, r.Expected):
		return c.answer(r)
	}
	if err := replace(filepath.Join(c.dir, "fault"), []byte(later)); err != nil {
		panic(err)
	}
	if n > 1 {
		return c.answer(r)
	}
	return c.fail(r, how)
}

func (c child) note(p Publish) {
	text, err := json.Marshal(p)
	if err != nil {
		panic(err)
	}
	file, err := os.OpenFile(filepath.Join(c.dir, publishes), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		panic(err)
	}
	_, err = file.Write(append(text, '\n'))
	if err := errors.Join(err, file.Close()); err != nil {
		panic(err)
	}
}

func (c child) fail(r request, how string) fields {
	if text, said := strings.CutPrefix(how, "say "); said { // this answer
		var answer fields
		if err := json.Unmarshal([]byte(text), &answer); err != nil {
			panic(err)
		}
		return answer
	}
	if path, rival := strings.CutPrefix(how, "rival "); rival {
		if err := os.Rename(filepath.Join(c.dir, "rival"), filepath.Join(c.dir, path)); err != nil {
			panic(err)
		}
		return c.answer(r)
	}
	unknown := fields{"status": "ambiguous", "reason_code": "nokv_publish_outcome_unknown", "reason": "NoKV publish outcome is unknown"}
	switch how {
	case "lose_after":
		c.answer(r)
		die()
	case "lose_before":
		die()
	case "kill_after", "kill_before": // whoever started it
		if how == "kill_after" {
			c.answer(r)
		}
		killParent()
	case "hang":
		time.Sleep(time.Hour)
	case "ambiguous_after":
		c.answer(r)
		return unknown
	case "ambiguous_before":
		return unknown
	case "unwritten":
		return fields{"status": "applied", "generation": r.Expected + 1}
	case "stale_generation":
		answer := c.answer(r)
		answer["generation"] = r.Expected
		return answer
	case "unavailable":
		return fields{"status": "unavailable", "reason_code": "nokv_read_unavailable", "reason": "NoKV blob read is unavailable"}
	case "rotate_before": // removed and made again
		c.rotate()
		documents, err := filepath.Glob(filepath.Join(c.dir, strings.Repeat("[0-9a-f]", 32)+".json"))
		for _, document := range documents {
			err = errors.Join(err, os.Remove(document))
		}
		if err != nil {
			panic(err)
		}
		return c.answer(r)
	case "rotate_after": // restored
		defer c.rotate()
		return c.answer(r)
	}
	panic("no fault is called " + how)
}

func (c child) rotate() {
	if err := replace(filepath.Join(c.dir, "incarnation"), []byte(strings.Repeat("0b", 16))); err != nil {
		panic(err)
	}
}

func killParent() {
	parent, err := os.FindProcess(os.Getppid())
	if err := errors.Join(err, parent.Kill()); err != nil {
		panic(err)
	}
	os.Exit(9)
}

// die leaves last words that hold a key.
func die() {
	fmt.Fprintln(os.Stderr, "could not sign with hush-hush")
	os.Exit(9)
}

func (c child) answer(r request) fields {
	incarnation, err := os.ReadFile(filepath.Join(c.dir, "incarnation"))
	if err != nil {
		panic(err)
	}
	switch r.Operation {
	case "open":
		return fields{"status": "ready", "nokv_sdk_version": "0.11.1", "nokv_api_version": 1, "nokv_protocol_schema": nil}
	case "store_identity":
		return fields{"status": "available", "store_identity": "nokv:" + r.Workbench + ":" + string(incarnation)}
	case "read_blob":
		generation, text, err := c.read(r.Path)
		if errors.Is(err, fs.ErrNotExist) {
			return fields{"status": "missing"}
		}
		return fields{"status": "loaded", "generation": generation, "bytes_base64": text}
	case "cas_publish_blob":
		if r.Incarnation != string(incarnation) {
			return fields{"status": "failed", "reason_code": "store_identity_mismatch", "reason": "NoKV workbench incarnation does not match the expected incarnation"}
		}
		return c.publish(r)
	}
	return fields{"status": "failed", "reason_code": "invalid_request", "reason": "unknown operation"}
}

func (c child) publish(r request) fields {
	lock, err := os.OpenFile(filepath.Join(c.dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		panic(err)
	}
	defer lock.Close()
	for {
		if taken, err := system.TryLock(lock.Fd()); err != nil {
			panic(err)
		} else if taken {
			break
		}
		time.Sleep(time.Millisecond)
	}
	generation, _, err := c.read(r.Path)
	switch {
	case err == nil && r.Expected == 0:
		return fields{"status": "conflict", "current_generation": nil}
	case generation != r.Expected:
		return fields{"status": "ambiguous", "reason_code": "nokv_publish_outcome_unknown", "reason": "NoKV publish outcome is unknown"}
	}
	text := append(fmt.Appendf(nil, "%d\n", generation+1), r.Bytes...)
	if err := replace(filepath.Join(c.dir, name(r.Path)), text); err != nil {
		panic(err)
	}
	return fields{"status": "applied", "generation": generation + 1}
}

func (c child) read(path string) (generation int64, text []byte, err error) {
	all, err := os.ReadFile(filepath.Join(c.dir, name(path)))
	if err != nil {
		return 0, nil, err
	}
	number, text, _ := bytes.Cut(all, []byte("\n"))
	_, err = fmt.Sscan(string(number), &generation)
	return generation, text, err
}
