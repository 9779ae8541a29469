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
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// commandToken matches a validation command anywhere in a text, so that no difference between parsers can hide
// one.
var commandToken = regexp.MustCompile(`(?i)validation[_-]command(?:[_-]argv)?=([^\s<>]+)`)

// Limits on the list of commands, which a person has to read.
const (
	maxCommands     = 10_000
	maxCommandBytes = 4 << 20
)

var errUnlisted = errors.New("its commands are too many, too long or unreadable")

// commandSet is a set of shell commands and argument lists.
type commandSet struct {
	set   map[string]bool
	bytes int
	// unlisted names the files that could not be scanned in full, and so may contain more commands.
	unlisted []string
}

func (c *commandSet) add(command string) error {
	if c.set[command] {
		return nil
	}
	if len(c.set) >= maxCommands || c.bytes+len(command) > maxCommandBytes {
		return errUnlisted
	}
	c.set[command], c.bytes = true, c.bytes+len(command)
	return nil
}

// noteIfScanFailed records a file if scanning it has failed. Such a failure must not make the backup unusable.
func (c *commandSet) noteIfScanFailed(name string, err error) {
	if err != nil {
		c.unlisted = append(c.unlisted, name)
	}
}

// listCommands raises a hold for each command in the backup that this host does not have yet.
func (x *restore) listCommands(ctx context.Context) error {
	if err := x.checkValidationDeclarations(); err != nil {
		return err
	}
	brought, known := &commandSet{set: map[string]bool{}}, &commandSet{set: map[string]bool{"": true, x.loopxCheckCommand(): true}}
	brought.noteIfScanFailed("the state file", brought.addText(x.backupState))
	if x.entry != nil {
		brought.noteIfScanFailed("the "+partEntry, brought.addJSON(x.entry.JSON(), parts.IsCommandKey))
	}
	if !x.keepsStore || x.catchesUp { // LoopX runs the acceptance criteria in the head
		brought.noteIfScanFailed("the history", brought.addJSON(x.head, parts.IsCommandKey))
	}
	own := [][]byte{x.hostEntry().JSON(), x.here.head}
	if away := x.here.handedOver; away != nil {
		own = append(own, []byte(away.Entry))
	}
	for name, file := range x.choices.quarantined { // quarantined versions came from this host, so their commands are known
		if base, rest, isFile := splitName(name); isFile {
			part, _ := parts.Classify(x.goal.ID, base, rest)
			_ = known.addFolder(ctx, part, file)
		} else if name == nameEntry {
			text, _ := x.quarantinedOrBackupVersion(name, nil)
			own = append(own, text)
		}
	}
	_ = known.addText(x.here.state) // a command that cannot be read counts as unknown
	for _, text := range own {
		_ = known.addJSON(text, parts.IsCommandKey)
	}
	for _, part := range parts.Files() {
		staged := x.stage.Path(part)
		if !part.Commands || part.Reach == parts.Stays || !pathname.Exists(staged) {
			continue
		}
		if err := brought.addFolder(ctx, part, staged); err != nil {
			return err
		}
		_ = known.addFolder(ctx, part, pathname.Resolve(hostPath(x.f, part), ""))
	}
	for _, command := range slices.Sorted(maps.Keys(brought.set)) {
		if !known.set[command] {
			x.addNote("Command", string(registry.Quote(command)))
			x.addHold("commands_in_backup", authority.DigestOf([]byte(command)).String()[:12], "LoopX or an agent would run a command from the backup; the preview lists it")
		}
	}
	if n := len(brought.unlisted); n > 0 {
		const named = 5
		x.addNote(human.NotListedLabel, "any commands in "+human.Count(n, "file")+" that could not be examined in full: "+strings.Join(brought.unlisted[:min(n, named)], ", "))
		x.addHold("commands_in_backup", "unlisted", "the backup may have commands that cannot be listed; the preview names the files")
	}
	return nil
}

// checkValidationDeclarations refuses a validation declaration that LoopX might read and this program cannot.
func (x *restore) checkValidationDeclarations() error {
	staged, err := markdown.Load(x.stage.Place, x.stage.StateFile(), nil)
	for _, file := range staged.Validations { // Python accepts more JSON than Go, such as NaN
		declared := markdown.Files{Validations: []markdown.LeaseEntry{file}}.Declarations()
		if !file.Folder && (len(declared) == 0 || declared[0].Command+declared[0].Argv == "") {
			return failure.Refuse(failure.KindRefused, "backup_invalid", "the command in the backup's validation declaration %.120q cannot be read", file.Name)
		}
	}
	return err
}

func (c *commandSet) addFolder(ctx context.Context, part parts.File, dir string) error {
	isKey := parts.IsCommandKey
	if part == parts.Runs {
		// A run also logs past commands, under keys such as "command". LoopX passes only an operator gate's
		// command to an agent.
		isKey = func(key string) bool { return key == "agent_command" }
	}
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return errors.Join(err, ctx.Err())
		}
		c.noteIfScanFailed(filepath.Base(path)+" ("+part.Name+")", c.addFile(part, path, isKey))
		return ctx.Err()
	})
}

func (c *commandSet) addFile(part parts.File, path string, isKey func(string) bool) error {
	switch filepath.Ext(strings.ToLower(path)) {
	case ".jsonl":
		return eachLine(path, func(line []byte) error { return c.addJSON(line, isKey) })
	case ".json":
		text, err := system.ReadAtMost(path, system.MaxState)
		return errors.Join(err, c.addJSON(text, isKey))
	case ".md":
		if part != parts.Runs { // in the run history, Markdown files are only reports for people
			return eachLine(path, c.addText)
		}
	}
	return nil
}

// eachLine calls visit for each line of a file, without the line ending. It closes the file before it returns.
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
func (c *commandSet) addText(text []byte) error {
	for _, match := range commandToken.FindAllSubmatch(text, -1) {
		command, err := url.PathUnescape(string(match[1]))
		if err != nil {
			command = string(match[1])
		}
		if err := c.add(normalizeCommand(command)); err != nil {
			return err
		}
	}
	return nil
}

// addJSON adds the value of each key that isKey accepts.
func (c *commandSet) addJSON(text []byte, isKey func(string) bool) (err error) {
	for _, value := range scanJSONValues(text, isKey) {
		var command string
		switch {
		case value == nil:
			err = errUnlisted
		case json.Unmarshal(value, &command) == nil: // also accepts null
			err = c.add(normalizeCommand(command))
		case !slices.Contains([]string{"true", "false", "[]", "{}"}, string(value)):
			err = c.add(normalizeCommand(string(value)))
		}
		if err != nil {
			break
		}
	}
	return err
}

// scanJSONValues yields the offset and value of each key that isKey accepts, except keys nested in such a value.
// The value is nil if it cannot be decoded. It scans the text instead of parsing it, because Python accepts some
// documents that Go refuses, and because either of two duplicate keys might be used.
func scanJSONValues(text []byte, isKey func(string) bool) iter.Seq2[int, json.RawMessage] {
	return func(yield func(int, json.RawMessage) bool) {
		for colon := 0; colon < len(text); colon++ {
			if text[colon] != ':' || !isKey(keyBefore(text[:colon])) {
				continue
			}
			rest := bytes.TrimLeft(text[colon+1:], " \t\r\n")
			var value json.RawMessage
			_ = json.NewDecoder(bytes.NewReader(rest)).Decode(&value)
			if !yield(len(text)-len(rest), value) {
				return
			}
			colon += len(value)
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

// normalizeCommand formats a JSON argument list uniformly, since files differ in its white space.
func normalizeCommand(command string) string {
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
