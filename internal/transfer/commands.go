package transfer

import (
	"encoding/json"
	"maps"
	"net/url"
	"regexp"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/registry"
	"github.com/loopx-project/loopx-migrate/legacy"
)

var (
	// commandToken matches anywhere in a state file, so that no difference between parsers can hide a command.
	commandToken = regexp.MustCompile(`(?i)validation[_-]command(?:[_-]argv)?=([^\s<>]+)`)
	commandKey   = regexp.MustCompile(`(?i)(^|_)(commands?|argv|probe)$`)
)

// maxCommands bounds a listing that a person has to read.
const maxCommands = 10_000

// listCommands raises a hold for each command that the backup brings and this host does not have yet.
func (x *restore) listCommands() error {
	staged, err := legacy.Load(x.stage.Place, x.stage.StateFile(), nil)
	if err != nil {
		return err
	}
	for _, file := range staged.Validations { // Python reads more than this program does, such as NaN
		declared := legacy.Files{Validations: []legacy.LeaseEntry{file}}.Declarations()
		if !file.Folder && (len(declared) == 0 || declared[0].Command+declared[0].Argv == "") {
			return hold.Refuse(hold.KindRefused, "backup_invalid", "the command in the backup's validation declaration %.120q cannot be read", file.Name)
		}
	}
	local, _ := legacy.Load(x.f.Place, x.stateFile, nil) // what cannot be read is not known
	entry := x.here.entry.JSON()
	if away := x.here.handedOver; away != nil {
		entry = []byte(away.Entry)
	}
	known, brought := commandsIn(local, entry), commandsIn(staged, x.entry.JSON())
	known[x.ownProbe()] = true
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

// commandsIn finds the validation commands of a Goal's files, and the commands in its registry entry.
func commandsIn(files legacy.Files, entry []byte) map[string]bool {
	found := map[string]bool{}
	for _, match := range commandToken.FindAllSubmatch(files.State, -1) {
		command, err := url.PathUnescape(string(match[1]))
		if err != nil {
			command = string(match[1])
		}
		found[normal(command)] = true
	}
	for _, declared := range files.Declarations() {
		found[normal(declared.Command)], found[normal(declared.Argv)] = true, true
	}
	var fields any
	_ = json.Unmarshal(entry, &fields) // it was parsed before
	commandFields(fields, found)
	delete(found, "")
	return found
}

// normal spells an argument list one way, since the state file and a declaration differ in spaces.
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

func commandFields(value any, found map[string]bool) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			commandFields(item, found)
		}
	case map[string]any:
		for key, item := range value {
			if !commandKey.MatchString(key) {
				commandFields(item, found)
			} else if text, is := item.(string); is {
				found[text] = true
			} else if spelled, _ := json.Marshal(item); !slices.Contains([]string{"null", "true", "false", "[]", "{}"}, string(spelled)) {
				found[normal(string(spelled))] = true
			}
		}
	}
}
