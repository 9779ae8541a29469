package cmdline

import (
	"embed"
	"regexp"
	"strings"
)

// Candidate is one way to go on with a word.
type Candidate struct {
	Word    string
	Meaning string
}

// Paths is the one candidate where a file or folder is wanted: the shell knows them better.
const Paths = ":files"

// Complete lists how the last of the words can go on.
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
				return nil // shells complete a path behind = by themselves, or not at all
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

// completion is where the words so far have led to.
type completion struct {
	program, command *Command
	values           Values
	pendingFlag      *Flag // whose value comes next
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

// wordCandidates are the commands that may follow, or the values of the next argument.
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

// storeCandidates are the beginnings of a store's URL.
var storeCandidates = []Candidate{{"sqlite:", "LoopX's own SQLite database, or sqlite:FILE"}, {"file:", "LoopX's own journal, or file:DIR"},
	{"postgres://", "a PostgreSQL server: postgres://HOST/DATABASE"}}

// pathPlaceholder are the names of values that are files or folders.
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

// shellSafeWord matches a word that no shell reads anything into. Goal ids come from files, and what a
// shell inserts is run when somebody presses return.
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

// Shells are those that Script is for.
const Shells = "bash|zsh|fish"

// Script is the text by which a shell asks the program how a line can go on. The program is
// called with the word __complete and the words so far, and prints a candidate a line, its
// meaning behind a tab.
func Script(shell string) (string, error) {
	text, err := scripts.ReadFile("complete." + shell)
	return string(text), err
}
