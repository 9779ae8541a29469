package transfer

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"iter"
	"maps"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/parts"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/internal/registry"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/legacy"
)

// commandToken matches anywhere in a text, so that no difference between parsers can hide a command.
var commandToken = regexp.MustCompile(`(?i)validation[_-]command(?:[_-]argv)?=([^\s<>]+)`)

// maxCommands bounds a listing that a person has to read.
const maxCommands = 10_000

// commands is a set of command lines and argument lists.
type commands map[string]bool

// listCommands raises a hold for each command that the backup brings and this host does not have yet.
func (x *restore) listCommands(ctx context.Context) error {
	if err := x.checkDeclarations(); err != nil {
		return err
	}
	brought, known := commands{}, commands{"": true, x.ownProbe(): true}
	if brought.addText(x.backupState); x.entry != nil {
		brought.addJSON(x.entry.JSON(), parts.IsCommandKey)
	}
	if !x.keepsStore {
		brought.addJSON(x.head, parts.IsCommandKey) // LoopX runs the acceptance criteria in it
	}
	known.addText(x.here.state)
	known.addJSON(x.hostEntry().JSON(), parts.IsCommandKey)
	known.addJSON(x.here.head, parts.IsCommandKey)
	if away := x.here.handedOver; away != nil {
		known.addJSON([]byte(away.Entry), parts.IsCommandKey)
	}
	for _, part := range parts.Files() {
		staged := x.stage.Path(part)
		if !part.Commands || part.Reach == parts.Stays || !pathname.Exists(staged) {
			continue
		}
		if err := brought.addFolder(ctx, part, staged); err != nil {
			return err
		}
		_ = known.addFolder(ctx, part, pathname.Resolve(hostPath(x.f, part), "")) // what cannot be read is not known
	}
	maps.DeleteFunc(brought, func(command string, _ bool) bool { return known[command] })
	if len(brought) > maxCommands {
		return hold.Refuse(hold.KindRefused, "backup_invalid", "the backup has more than %d commands", maxCommands)
	}
	for _, command := range slices.Sorted(maps.Keys(brought)) {
		x.note("Command", string(registry.Quote(command)))
		x.hold("commands_in_backup", authority.DigestOf([]byte(command)).String()[:12], "LoopX or an agent would run a command from the backup; the preview lists it")
	}
	return nil
}

// checkDeclarations refuses a validation declaration that LoopX might read and this program cannot.
func (x *restore) checkDeclarations() error {
	staged, err := legacy.Load(x.stage.Place, x.stage.StateFile(), nil)
	for _, file := range staged.Validations { // Python reads more than this program does, such as NaN
		declared := legacy.Files{Validations: []legacy.LeaseEntry{file}}.Declarations()
		if !file.Folder && (len(declared) == 0 || declared[0].Command+declared[0].Argv == "") {
			return hold.Refuse(hold.KindRefused, "backup_invalid", "the command in the backup's validation declaration %.120q cannot be read", file.Name)
		}
	}
	return err
}

func (c commands) addFolder(ctx context.Context, part parts.File, dir string) error {
	isKey := parts.IsCommandKey
	if part == parts.Runs {
		// A run also records what was run, under keys such as "command". LoopX hands out only a gate's.
		isKey = func(key string) bool { return key == "agent_command" }
	}
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return errors.Join(err, ctx.Err())
		}
		switch filepath.Ext(strings.ToLower(path)) {
		case ".jsonl":
			return eachLine(path, func(line []byte) error { c.addJSON(line, isKey); return nil })
		case ".json":
			text, err := system.ReadAtMost(path, system.MaxState)
			c.addJSON(text, isKey)
			return err
		case ".md":
			if part != parts.Runs { // those are reports for people
				return eachLine(path, func(line []byte) error { c.addText(line); return nil })
			}
		}
		return nil
	})
}

// eachLine visits the lines of a file without their ends. It has closed the file when it returns.
func eachLine(path string, visit func([]byte) error) error {
	file, err := system.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	lines := bufio.NewScanner(file)
	lines.Buffer(nil, system.MaxState)
	for lines.Scan() {
		if err := visit(lines.Bytes()); err != nil {
			return err
		}
	}
	return lines.Err()
}

// addText adds the validation commands in the metadata of Markdown Todos.
func (c commands) addText(text []byte) {
	for _, match := range commandToken.FindAllSubmatch(text, -1) {
		command, err := url.PathUnescape(string(match[1]))
		if err != nil {
			command = string(match[1])
		}
		c[normal(command)] = true
	}
}

// addJSON adds the value of each key that isKey accepts.
func (c commands) addJSON(text []byte, isKey func(string) bool) {
	for at, value := range valuesOf(text, isKey) {
		const shown = 200
		var command string
		switch {
		case value == nil:
			c[string(text[at:min(len(text), at+shown)])] = true
		case json.Unmarshal(value, &command) == nil: // also null
			c[normal(command)] = true
		case !slices.Contains([]string{"true", "false", "[]", "{}"}, string(value)):
			c[normal(string(value))] = true
		}
	}
}

// valuesOf yields the offset and the value, or nil if that cannot be read, of each key that isKey accepts, at any depth. It
// does not parse the document, because Python reads some that Go refuses, and of two equal keys either might count.
func valuesOf(text []byte, isKey func(string) bool) iter.Seq2[int, json.RawMessage] {
	return func(yield func(int, json.RawMessage) bool) {
		for colon, b := range text {
			if b != ':' || !isKey(keyBefore(text[:colon])) {
				continue
			}
			rest := bytes.TrimLeft(text[colon+1:], " \t\r\n")
			var value json.RawMessage
			_ = json.NewDecoder(bytes.NewReader(rest)).Decode(&value)
			if !yield(len(text)-len(rest), value) {
				return
			}
		}
	}
}

// keyBefore returns the JSON string that a text ends with, or "".
func keyBefore(text []byte) (key string) {
	text, quoted := bytes.CutSuffix(bytes.TrimRight(text, " \t\r\n"), []byte(`"`))
	if !quoted {
		return ""
	}
	start := bytes.LastIndexByte(text, '"')
	if key = string(text[start+1:]); strings.Contains(key, `\`) && json.Unmarshal([]byte(`"`+key+`"`), &key) != nil {
		return ""
	}
	return key
}

// normal spells an argument list one way, since the files that hold it differ in spaces.
func normal(command string) string {
	var argv []string
	if json.Unmarshal([]byte(command), &argv) != nil || argv == nil {
		return command
	}
	quoted := make([]json.RawMessage, len(argv))
	for i, word := range argv {
		quoted[i] = registry.Quote(word)
	}
	return string(registry.List(quoted))
}
