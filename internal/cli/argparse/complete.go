package argparse

import (
	"embed"
	"regexp"
	"strings"
)

// Candidate is one possible completion of a word, with its description.
type Candidate struct {
	Word    string
	Meaning string
}

// Paths is returned as the only candidate if a file or folder is expected. The shell then completes the path
// itself.
const Paths = ":files"

// Complete returns the possible completions of the last of the words.
func Complete(program Command, words []string, values Values) []Candidate {
	if len(words) == 0 {
		words = []string{""}
	}
	begun, before := words[len(words)-1], words[:len(words)-1]
	c := completion{program: &program, command: &program, values: values}
	for _, word := range before {
		c.consumeWord(word)
	}
	var all []Candidate
	name, _, attached := strings.Cut(begun, "=")
	switch {
	case c.pendingFlag != nil:
		all = c.valueCandidates(*c.pendingFlag)
		if len(all) == 1 && all[0].Word == Paths {
			return all
		}
	case attached && strings.HasPrefix(name, "--"):
		f := c.findFlag(strings.TrimPrefix(name, "--"))
		if f == nil {
			return nil
		}
		for _, v := range c.valueCandidates(*f) {
			if v.Word == Paths {
				return nil // shells complete a path after = by themselves, or not at all
			}
			all = append(all, Candidate{name + "=" + v.Word, v.Meaning})
		}
	case strings.HasPrefix(begun, "-"):
		all = c.flagCandidates()
	default:
		all = c.wordCandidates()
	}
	return filterByPrefix(begun, all)
}

// completion is the parser state after the words that precede the one being completed.
type completion struct {
	program, command *Command
	values           Values
	pendingFlag      *Flag // the flag whose value is the next word, if any
	arguments        int
}

func (c *completion) consumeWord(word string) {
	switch {
	case c.pendingFlag != nil:
		c.pendingFlag = nil
	case strings.HasPrefix(word, "--"):
		if f := c.findFlag(strings.TrimPrefix(word, "--")); f != nil && f.Kind != Switch {
			c.pendingFlag = f
		}
	case c.command.findCommand(word) != nil:
		c.command = c.command.findCommand(word)
	case word != "help":
		c.arguments++
	}
}

func (c *completion) findFlag(name string) *Flag {
	if f := c.command.findFlag(name); f != nil {
		return f
	}
	return c.program.findFlag(name)
}

func (c *completion) flagCandidates() (all []Candidate) {
	for _, f := range c.command.Flags {
		all = append(all, Candidate{"--" + f.Name, f.Summary})
	}
	if c.command != c.program {
		for _, f := range c.program.Flags {
			all = append(all, Candidate{"--" + f.Name, f.Summary})
		}
	}
	return append(all, Candidate{"--help", "explain the command"})
}

// wordCandidates returns the subcommands that may follow, or else the values of the next argument.
func (c *completion) wordCandidates() (all []Candidate) {
	for _, command := range c.command.Commands {
		if !command.Hidden {
			all = append(all, Candidate{command.Name, command.Summary})
		}
	}
	if wanted := strings.Fields(c.command.Arguments); all == nil && c.arguments < len(wanted) {
		return c.valueCandidates(Flag{Value: wanted[c.arguments]})
	}
	return all
}

// storeCandidates are the prefixes with which a store's URL can begin.
var storeCandidates = []Candidate{
	{"sqlite:", "LoopX's own SQLite database, or sqlite:FILE"},
	{"journal:", "LoopX's own journal, or journal:DIR"},
	{"postgres://", "a PostgreSQL server: postgres://HOST/DATABASE"},
}

// pathPlaceholder matches the placeholders of values that are files or folders.
var pathPlaceholder = regexp.MustCompile(`^(FILE|DIR|PATH)$`)

func (c *completion) valueCandidates(f Flag) (all []Candidate) {
	for _, choice := range Choices(f.Value) {
		all = append(all, Candidate{Word: choice})
	}
	switch {
	case all != nil || f.Kind == Switch:
		return all
	case f.Value == storePlaceholder:
		return storeCandidates
	case pathPlaceholder.MatchString(f.Value):
		return []Candidate{{Word: Paths}}
	}
	return c.values(f.Name)
}

// shellSafeWord matches a word that has no special meaning to any shell. Only such words are offered, because
// Goal ids come from files, and the shell executes what it inserts once the user presses Enter.
var shellSafeWord = regexp.MustCompile(`^[A-Za-z0-9_@%+=:,./-]+$`)

func filterByPrefix(begun string, all []Candidate) (fitting []Candidate) {
	for _, c := range all {
		if strings.HasPrefix(c.Word, begun) && shellSafeWord.MatchString(c.Word) {
			c.Meaning = strings.Join(strings.Fields(c.Meaning), " ")
			fitting = append(fitting, c)
		}
	}
	return fitting
}

//go:embed complete.bash complete.zsh complete.fish
var scripts embed.FS

// Shells lists the shells that Script supports.
const Shells = "bash|zsh|fish"

// Script returns the completion script for a shell. The script calls the program with __complete and the
// words typed so far. The program prints one candidate on each line, followed by a tab and its description.
func Script(shell string) (string, error) {
	text, err := scripts.ReadFile("complete." + shell)
	return string(text), err
}
