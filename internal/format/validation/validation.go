// Package validation finds and installs the validation commands of Todos.
//
// A Goal's store has only the digest of such a command. LoopX keeps the command on the host that added the Todo, and
// runs it on the host that completes the Todo. The digest lets any host verify a copy. A person on that host decides
// whether to install it.
package validation

import (
	"bytes"
	"encoding/json"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/format/versioned"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

// MaxSize limits the encoded size of a command that is offered, since a person has to read it.
const MaxSize = 16 << 10

// Command is the declaration of a validation command, in the form that LoopX hashes.
type Command struct {
	Line    *string  `json:"validation_command"`
	Argv    []string `json:"validation_command_argv"`
	Label   *string  `json:"validation_label"`
	Seconds *int64   `json:"validation_timeout_seconds"`
}

func (c Command) encoded() []byte {
	text, _ := versioned.CanonicalJSON(c) // strings and a number can always be encoded
	return text
}

// Digest returns the value of completion_validation_sha256 in a Todo with this command.
func (c Command) Digest() string { return authority.DigestOf(c.encoded()).String() }

// Size is the length of the encoded command.
func (c Command) Size() int { return len(c.encoded()) }

// String returns everything that LoopX would run, quoted. Control characters and invisible characters are escaped.
func (c Command) String() string {
	var forms []string
	if c.Line != nil {
		forms = append(forms, strconv.Quote(*c.Line))
	}
	if c.Argv != nil {
		words := make([]string, len(c.Argv))
		for i, word := range c.Argv {
			words[i] = strconv.Quote(word)
		}
		forms = append(forms, "["+strings.Join(words, ", ")+"]")
	}
	return strings.Join(forms, " or ")
}

// Need is the digest of a validation command, with the Todos that require it.
type Need struct {
	Digest string
	Todos  []string
}

// Needs lists the commands of a head's Todos, archived ones included: LoopX cannot render any Todo without all of them.
func Needs(projection authority.Canonical) (needs []Need) {
	const key = "completion_validation_sha256"
	if !bytes.Contains(projection, []byte(key)) {
		return nil
	}
	index := map[string]int{}
	for _, todo := range head.Of(projection).Todos {
		if string(canonical.Member(todo.Text, "completion_validation_required")) != "true" {
			continue
		}
		digest := canonical.Text(canonical.Member(todo.Text, key))
		if _, listed := index[digest]; !listed {
			index[digest], needs = len(needs), append(needs, Need{Digest: digest})
		}
		needs[index[digest]].Todos = append(needs[index[digest]].Todos, todo.TodoID)
	}
	return needs
}

// Dir returns the folder in which LoopX keeps a Goal's validation commands.
func Dir(place authority.Place) string {
	return filepath.Join(place.Root(), filepath.FromSlash(parts.Declarations.Path(place.GoalID())))
}

// Installed returns this host's commands by digest. Like LoopX, it looks at the declarations and at the rows of the
// state file. stateFile may be empty.
func Installed(place authority.Place, stateFile string) (map[string]Command, error) {
	files, err := markdown.LoadUnlimited(place, stateFile, nil)
	if err != nil {
		return nil, err
	}
	declared := files.Declarations()
	if listing, err := markdown.Parse(files.State).Read(markdown.Later); err == nil {
		for _, row := range listing.Rows {
			declared = append(declared, row.Validation())
		}
	}
	installed := map[string]Command{}
	for _, v := range declared {
		if digest := v.Digest(); digest != "" {
			installed[digest] = commandFromDeclaration(v)
		}
	}
	return installed, nil
}

// commandFromDeclaration converts a declaration to a Command. It drops values that LoopX's own commands never write;
// the digest then differs, and no host accepts the result.
func commandFromDeclaration(v markdown.Validation) (c Command) {
	if line := strings.TrimSpace(v.Command); line != "" {
		c.Line = &line
	}
	if v.Label != "" {
		c.Label = &v.Label
	}
	_ = json.Unmarshal([]byte(v.Argv), &c.Argv)
	if seconds, err := strconv.ParseInt(strings.TrimSpace(v.TimeoutSeconds), 10, 64); err == nil {
		c.Seconds = &seconds
	}
	return c
}

// Missing returns the needs for which a host has no command.
func Missing(needs []Need, has map[string]Command) []Need {
	return slices.DeleteFunc(slices.Clone(needs), func(need Need) bool {
		_, found := has[need.Digest]
		return found
	})
}

// Verified returns those commands from another host that have one of the wanted digests, by digest.
func Verified(commands []Command, wanted []string) map[string]Command {
	isWanted := map[string]bool{}
	for _, digest := range wanted {
		isWanted[digest] = true
	}
	verified := map[string]Command{}
	for _, c := range commands {
		if digest := c.Digest(); isWanted[digest] && c.Size() <= MaxSize {
			verified[digest] = c
		}
	}
	return verified
}

// Digests lists the digests of needs.
func Digests(needs []Need) (digests []string) {
	for _, need := range needs {
		digests = append(digests, need.Digest)
	}
	return digests
}

// Declaration returns the file in which LoopX looks for a command, named relative to its folder.
func Declaration(goal string, c Command) (markdown.LeaseEntry, error) {
	text, err := json.MarshalIndent(struct {
		Schema      string  `json:"schema_version"`
		GoalID      string  `json:"goal_id"`
		Digest      string  `json:"declaration_sha256"`
		Declaration Command `json:"declaration"`
	}{"loopx_todo_validation_blob_v0", goal, c.Digest(), c}, "", "  ")
	return markdown.LeaseEntry{Name: c.Digest() + ".json", Bytes: append(text, '\n')}, err
}

// Install lets LoopX run a command on this host. It needs no lock: the file's content follows from its name.
func Install(place authority.Place, c Command) error {
	file, err := Declaration(place.GoalID(), c)
	if err != nil {
		return err
	}
	dir := filepath.Join(Dir(place), "blobs")
	if err := atomicfile.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return atomicfile.Replace(filepath.Join(dir, file.Name), 0o600, file.Bytes)
}

// InRows returns the commands in the rows of a state file, each once.
func InRows(state []byte) (commands []Command) {
	listing, err := markdown.Parse(state).Read(markdown.Later)
	if err != nil {
		return nil
	}
	listed := map[string]bool{"": true}
	for _, row := range listing.Rows {
		declared := row.Validation()
		if digest := declared.Digest(); !listed[digest] {
			listed[digest] = true
			commands = append(commands, commandFromDeclaration(declared))
		}
	}
	return commands
}
