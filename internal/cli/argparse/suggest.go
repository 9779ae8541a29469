package argparse

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xrash/smetrics"

	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// similarityThreshold is the Jaro-Winkler similarity from which one word counts as a typo of another.
// "statsu" and "status" reach it; "read" and "revoke" do not.
const similarityThreshold = 0.85

// Nearest returns the name that a mistyped word was probably meant to be, or "" if none is similar enough.
func Nearest(word string, names []string) string {
	word = strings.ToLower(word)
	if begun := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !strings.HasPrefix(name, word) }); len(begun) == 1 && len(word) > 2 {
		return begun[0]
	}
	best, found := similarityThreshold, ""
	for _, name := range names {
		if strings.ReplaceAll(name, "-", "") == strings.NewReplacer("-", "", "_", "").Replace(word) {
			return name
		}
		if alike := smetrics.JaroWinkler(word, name, 0.7, 4); alike >= best {
			best, found = alike, name
		}
	}
	return found
}

// commandSynonyms maps words that other tools use, or that people may guess, to the commands of this program.
var commandSynonyms = map[string]string{
	"migrate": "cutover", "move": "cutover", "switch": "cutover", "convert": "cutover", "start": "cutover", "run": "cutover", "plan": "cutover",
	"undo": "rollback", "revert": "rollback", "back": "rollback", "restore": "rollback",
	"list": "goals", "ls": "goals", "info": "status", "state": "status", "show": "status", "check": "inspect", "doctor": "inspect", "validate": "verify",
	"diff": "compare", "continue": "resume", "retry": "resume", "stop": "abort", "cancel": "abort", "copy": "import", "backup": "export", "dump": "export",
	"unfreeze": "abort", "test": "rehearse", "dry-run": "rehearse", "postgres": "pg", "log": "manifest show", "history": "manifest show",
	// The names of the stages, as README and the packages have them.
	"preview": "cutover", "fence": "freeze", "bootstrap": "import", "parity": "compare", "rehearsal": "rehearse", "promotion": "promote",
}

// suggestCommand returns the command that a word was probably meant to be, or "".
func (c *Command) suggestCommand(word string) string {
	meant := commandSynonyms[strings.ToLower(word)]
	if first, _, _ := strings.Cut(meant, " "); c.findCommand(first) != nil {
		return meant
	}
	var names []string
	for _, command := range c.Commands {
		if !command.Hidden {
			names = append(names, command.Name)
		}
	}
	return Nearest(word, names)
}

// flagSynonyms maps the flags of other tools to the flags of this program.
var flagSynonyms = map[string]string{
	"json": "--output=json", "format": "--output", "o": "--output", "verbose": "--log-level=info", "debug": "--log-level=debug", "quiet": "--progress=none",
	"no-color": "--color=never", "goal": "--goal-id", "id": "--goal-id", "g": "--goal-id", "root": "--runtime-root", "target": "--to", "source": "--from",
	"digest": "--plan-digest", "plan": "--plan-digest", "server": "--postgres", "database": "--postgres", "dsn": "--postgres", "stall": "--max-stall", "v": "--version", "V": "--version", "?": "--help",
}

// dryRunFlags make other tools only preview.
var dryRunFlags = []string{"dry-run", "n", "preview"}

// unnecessaryFlags maps flags of other tools to the reason why a command that previews does not need them.
var unnecessaryFlags = map[string]string{
	"yes": "run the command that the preview prints", "y": "run the command that the preview prints",
	"force": "a hold is accepted by its name, as the preview shows", "f": "a hold is accepted by its name, as the preview shows",
}

// explainUnnecessaryFlag says why a command lacks one of dryRunFlags or unnecessaryFlags. It returns "" for a command
// that only groups others.
func (c *Command) explainUnnecessaryFlag(name string) string {
	switch {
	case c.Effect == "":
		return ""
	case c.Effect == Previews && unnecessaryFlags[name] != "":
		return unnecessaryFlags[name]
	}
	return c.Name + " " + c.Effect
}

// skipsWantedPreview reports whether a corrected line would act, although the typed words ask to see a preview first.
func (c *Command) skipsWantedPreview(corrected cmdline.Line, typed []string) bool {
	for _, word := range corrected.Words {
		c = c.findCommand(word)
	}
	if c.Effect == ActsAtOnce && !corrected.Help {
		return asksForDryRun(typed) || enablesAnyBoolFlag(typed, "confirm")
	}
	return asksForDryRun(typed) && corrected.Has(cmdline.ExecutingSwitches...)
}

// asksForDryRun reports whether the words have a command or flag with which other tools only preview.
func asksForDryRun(words []string) bool {
	isPreviewCommand := func(word string) bool { return strings.EqualFold(word, "preview") }
	return enablesAnyBoolFlag(words, dryRunFlags...) || slices.ContainsFunc(words, isPreviewCommand)
}

// enablesAnyBoolFlag reports whether the words turn on any of the named boolean flags.
func enablesAnyBoolFlag(words []string, names ...string) bool {
	return slices.ContainsFunc(words, func(word string) bool {
		name, value, _ := strings.Cut(strings.TrimLeft(word, "-"), "=")
		return strings.HasPrefix(word, "-") && value != "false" && slices.Contains(names, name)
	})
}

// suggestBoolFlag corrects a boolean flag that was given a value such as "yes" or "off". It returns "" if the
// meaning of the value is unclear.
func suggestBoolFlag(name, value string) string {
	switch strings.ToLower(value) {
	case "yes", "y", "on", "1", "true", "t":
		return "--" + name
	case "no", "n", "off", "0", "false", "f":
		return cmdline.Flagged(name, "false")
	}
	return ""
}

// unknownFlagError returns the error for a flag that no command has, with a correction if there is one.
func (r *parser) unknownFlagError(at int, name, value string, attached bool) *Error {
	typed, _, _ := strings.Cut(r.typed[at], "=")
	e := &Error{Reason: "unknown_flag", Sentence: "there is no flag " + typed}
	if name == "y" && r.program.findFlagRecursively("yes") != nil {
		e.Sentence += "; did you mean --yes?"
		e.Meant = r.replaceWord(at, "--yes")
		return e
	}
	if unnecessaryFlags[name] != "" || slices.Contains(dryRunFlags, name) {
		if why := r.findTypedCommand(at).explainUnnecessaryFlag(name); why != "" {
			e.Sentence += ": " + why
		}
		e.Meant = r.replaceWord(at)
		return e
	}
	meant := flagSynonyms[name]
	if !attached && at+1 < len(r.typed) {
		value = r.typed[at+1]
	}
	if destination := r.findTypedCommand(at).findDestination(); name == "o" && destination != "" && looksLikePath(value) {
		meant = "--" + destination
	}
	synonym, _, _ := strings.Cut(strings.TrimPrefix(meant, "--"), "=")
	if similar := r.suggestFlag(name); similar != "" && r.program.findFlagRecursively(synonym) == nil {
		meant = "--" + similar
	}
	if meant == "" {
		return e
	}
	e.Sentence += "; did you mean " + meant + "?"
	if attached && !strings.Contains(meant, "=") {
		meant += "=" + value
	}
	e.Meant = r.replaceWord(at, meant)
	return e
}

// suggestFlag returns the flag that is most similar to name, or "". It prefers the typed command's flags and
// the global ones.
func (r *parser) suggestFlag(name string) string {
	var own, all []string
	for _, word := range r.typed { // the command may come after the flag
		if c := r.program.findCommand(word); c != nil {
			own = append(own, flagNames(c.Flags)...)
			for _, sub := range c.Commands {
				own = append(own, flagNames(sub.Flags)...)
			}
			break
		}
	}
	for _, c := range r.program.Commands {
		all = append(all, flagNames(c.Flags)...)
	}
	if meant := Nearest(name, append(own, append(flagNames(r.program.Flags), "help", "version")...)); meant != "" {
		return meant
	}
	return Nearest(name, slices.Compact(slices.Sorted(slices.Values(all))))
}

func flagNames(flags []Flag) []string {
	names := make([]string, len(flags))
	for i, f := range flags {
		names[i] = f.Name
	}
	return names
}

// misplacedFlagError returns the error for a flag that only other commands have.
func (r *parser) misplacedFlagError(command *Command, name string, at int) *Error {
	e := &Error{Reason: "unknown_flag", Sentence: fmt.Sprintf("%s has no flag --%s", command.Name, name)}
	if slices.Contains(cmdline.ExecutingSwitches, name) && command.Effect != "" {
		e.Sentence += ", since it " + command.Effect
		e.Meant = r.replaceWord(at)
	} else if command.Name == "rollback" && name == "to" && r.program.findCommand("cutover") != nil {
		e.Sentence += ", since it returns to the previous store; cutover moves to the one that you name"
		e.Meant = r.replaceCommand("cutover")
		if slices.Contains(r.typed, "--all") && slices.ContainsFunc(r.typed, storename.IsMarkdown) { // it refuses that
			e.Meant = r.withoutMisplacedFlags(command)
		}
	} else if command.Name == "compare" && name == "arms" {
		e.Sentence += "; rehearse replays a workload on arms, and compares them"
		e.Meant = r.replaceCommand("rehearse")
	} else if meant := nearestOwnFlag(command, name); meant != "" {
		e.Sentence += "; did you mean --" + meant + "?"
		_, value, attached := strings.Cut(r.typed[at], "=")
		e.Meant = r.replaceWord(at, "--"+meant)
		if attached {
			e.Meant = r.replaceWord(at, cmdline.Flagged(meant, value))
		}
	} else {
		e.Sentence += "; omit it"
		e.Meant = r.withoutMisplacedFlags(command)
	}
	return e
}

// replaceCommand returns the typed words for another command, without --yes, since its effect differs.
func (r *parser) replaceCommand(other string) []string {
	words := r.replaceWord(r.commandAt, other)
	return slices.DeleteFunc(words, func(word string) bool { return word == "--yes" || word == "--execute" })
}

func nearestOwnFlag(command *Command, name string) string {
	if destination := command.findDestination(); name == "out" && destination != "" {
		return destination
	}
	for _, pair := range [][2]string{{"to", "arms"}, {"to", "right"}, {"from", "left"}} {
		if name == pair[0] && command.findFlag(pair[1]) != nil {
			return pair[1]
		}
	}
	return Nearest(name, flagNames(command.Flags))
}

// withoutMisplacedFlags returns the typed words without the flags that the command lacks. It also drops --yes, since
// one of those flags may have been meant to limit the command.
func (r *parser) withoutMisplacedFlags(command *Command) []string {
	words := slices.Clone(r.typed)
	for i, option := range slices.Backward(r.flags) {
		if command.findFlag(option.Name) != nil && option.Name != "yes" {
			continue
		}
		at := r.flagsAt[i]
		if option.IsAttached() && !strings.Contains(words[at], "=") && at+1 < len(words) {
			words = slices.Delete(words, at+1, at+2)
		}
		words = slices.Delete(words, at, at+1)
	}
	return words
}

// strayArgumentError returns the error for an argument that the command does not take. If the argument looks
// like a store, a Goal id or a further value of the flag before it, it suggests that flag.
func (r *parser) strayArgumentError(command *Command, value string, at int) *Error {
	e := &Error{Reason: "stray_argument", Sentence: fmt.Sprintf("%s takes no argument %q", command.Name, value)}
	if value == "help" {
		e.Meant = r.replaceWord(at, "--help")
	} else if typographicDash.MatchString(value) {
		e.Sentence += "; a flag begins with two hyphens, and this is a typographic dash"
		for _, word := range r.typed {
			e.Meant = append(e.Meant, typographicDash.ReplaceAllString(word, "--$1"))
		}
	} else if command.Name == "import" && backupLike.MatchString(value) {
		e.Sentence += "; import is a stage of a move, and `restore FILE` reads what export wrote"
	} else if to := command.findFlag("to"); to != nil && to.Value == storePlaceholder && !r.seen["to"] && storeLike.MatchString(value) {
		e.Sentence += "; a target is named by --to"
		e.Meant = r.replaceWord(at, "--to", value)
	} else if !r.seen[goalFlag] && slices.ContainsFunc(r.values(goalFlag), func(c Candidate) bool { return c.Word == value }) {
		e.Sentence += "; a Goal is named by --" + goalFlag
		e.Meant = r.replaceWord(at, "--"+goalFlag, value)
	} else if at >= 2 && (r.typed[at-2] == "--reason" || r.typed[at-2] == "--owner" || r.typed[at-2] == "--since") {
		e.Sentence += "; the value of " + r.typed[at-2] + " needs quotes"
		end := r.endOfArguments(at)
		e.Meant = slices.Concat(r.typed[:at-1], []string{strings.Join(r.typed[at-1:end], " ")}, r.typed[end:])
	} else if f := r.findFlagBefore(command, at); slices.Contains(listPlaceholders, f.Value) {
		e.Sentence += "; the items of --" + f.Name + " are separated by commas"
		list := strings.TrimSuffix(r.typed[at-1], ",") + "," + strings.TrimPrefix(value, ",")
		e.Meant = slices.Concat(r.typed[:at-1], []string{list}, r.typed[at+1:])
	} else if f.Repeats {
		e.Sentence += "; give --" + f.Name + " again for each value"
		e.Meant = r.replaceWord(at, "--"+f.Name, value)
	} else if command.findFlag("left") != nil && r.endOfArguments(at) == at+2 {
		e.Sentence += "; the stores are named by --left and --right"
		e.Meant = slices.Concat(r.typed[:at], []string{"--left", value, "--right"}, r.typed[at+1:])
	} else if flag := command.findFlagForResult(value); flag != "" && !r.seen[flag] {
		e.Sentence += "; that file is named by --" + flag
		e.Meant = r.replaceWord(at, "--"+flag, value)
		if command.Name == "report" && !r.seen["to"] { // or the correction would be refused too
			e.Meant = append(e.Meant, "--to", strings.TrimSuffix(value, ".json")+"-report")
		}
	} else if len(strings.Fields(command.Arguments)) == 1 { // as after a pattern that matches several files
		e.Sentence = fmt.Sprintf("%s takes one %s, and got %d arguments; choose one",
			command.Name, strings.Trim(command.Arguments, "[]"), len(r.arguments))
	}
	return e
}

// findFlagForResult returns the command's flag that takes the result of rehearse or qualify at path, or "".
func (c *Command) findFlagForResult(path string) string {
	name := filepath.Base(path)
	flag := "rehearsal"
	if name == "ledger.json" {
		flag = "qualification"
	}
	if filepath.Ext(name) != ".json" || strings.HasPrefix(name, "registry.") || c.findFlag(flag) == nil {
		return ""
	}
	return flag
}

// findFlagBefore returns the command's flag whose value directly precedes the word at index at, or the zero value.
func (r *parser) findFlagBefore(command *Command, at int) Flag {
	for i, option := range r.flags {
		f, end := command.findFlag(option.Name), r.flagsAt[i]
		if f.Kind != Switch && !strings.Contains(r.typed[end], "=") {
			end++
		}
		if end == at-1 {
			return *f
		}
	}
	return Flag{}
}

// endOfArguments returns the index of the first flag after the word at index at, or else the number of words.
func (r *parser) endOfArguments(at int) int {
	for at < len(r.typed) && !strings.HasPrefix(r.typed[at], "-") {
		at++
	}
	return at
}

// formatFlag chooses the format of the output. In other tools it names a file.
const formatFlag = "output"

func looksLikePath(value string) bool { return strings.ContainsAny(value, `./\`) }

// explainOutputAsPath adds to the error for a value of formatFlag how the command writes to a file. It corrects the
// line only for a value that cannot be meant as a format, such as yaml.
func (r *parser) explainOutputAsPath(e *Error, value string, at, used int) *Error {
	destination := r.findTypedCommand(at).findDestination()
	switch {
	case destination != "":
		e.Sentence += "; --" + destination + " says where the result is written"
		if looksLikePath(value) {
			e.Meant = slices.Concat(r.typed[:at], []string{"--" + destination, value}, r.typed[at+1+used:])
		}
	case looksLikePath(value):
		e.Sentence += "; to save the output in a file, redirect it"
	}
	return e
}

// goalFlag is the flag that selects a Goal. People often omit it and give the id as an argument.
const goalFlag = "goal-id"

// typographicDash matches the start of a flag whose hyphens a word processor has replaced.
var typographicDash = regexp.MustCompile(`^[‐‑–—−]+-?([a-z])`)

// backupLike matches the usual names of the files that export writes.
var backupLike = regexp.MustCompile(`^(backup|archive):|\.(tar\.gz|tgz|jsonl)$`)

// storeLike matches a store's URL, or just the name of a kind of store.
var storeLike = regexp.MustCompile(`(?i)^(sqlite|journal|file|markdown|nokv|postgres|postgresql)(:|$)`)

// Check validates a value for the flag. wrong describes the problem, and is "" for a valid value. meant is
// the probable correction, if there is one.
func (f Flag) Check(value string) (wrong, meant string) {
	choices := Choices(f.Value)
	switch {
	case choices != nil && !slices.Contains(choices, value) && !slices.Contains(choices, storename.ForPeople(value)):
		return "must be one of " + strings.Join(choices, ", "), Nearest(strings.TrimSuffix(value, ":"), choices)
	case f.Kind == Number:
		if _, err := strconv.ParseInt(value, 0, 64); err != nil {
			return "must be a whole number", ""
		}
	case f.Kind == Time:
		return checkTime(value)
	case f.Value == storePlaceholder:
		return checkStore(value)
	case f.Value == principalPlaceholder && !strings.Contains(value, ":"):
		return "must say whose name it is: os:" + value + " is a user of this machine, role:" + value + " of the database", "os:" + value
	}
	return "", ""
}

// timeUnits maps common spellings of time units to those that time.ParseDuration accepts.
var timeUnits = map[string]string{"": "s", "sec": "s", "secs": "s", "second": "s", "seconds": "s", "min": "m", "mins": "m", "minute": "m", "minutes": "m", "hour": "h", "hours": "h", "hr": "h", "msec": "ms"}

var timeLike = regexp.MustCompile(`^([0-9.]+) *([a-z]*)$`)

func checkTime(value string) (wrong, meant string) {
	if _, err := time.ParseDuration(value); err == nil {
		return "", ""
	}
	wrong = "must be a time with its unit, such as 5s or 1m30s"
	parts := timeLike.FindStringSubmatch(strings.ToLower(value))
	if parts == nil {
		return wrong, ""
	}
	meant = parts[1] + timeUnits[parts[2]]
	if days, err := strconv.Atoi(parts[1]); err == nil && strings.HasPrefix(parts[2], "d") {
		meant = strconv.Itoa(24*days) + "h"
	}
	if _, err := time.ParseDuration(meant); err != nil {
		return wrong, ""
	}
	return wrong, meant
}

// formatName matches LoopX's names for the formats and folders of local stores, such as file-v0.
var formatName = regexp.MustCompile(`^(file|sqlite)[-_]v\d$`)

// checkStore detects a store that was given by a wrong name or a bare path, and suggests its URL. Other
// mistakes are reported when the store is opened.
func checkStore(value string) (wrong, meant string) {
	if _, named := storename.ParseKind(value); named {
		return "", ""
	}
	wrong = "must name a store"
	switch lower := strings.ToLower(value); {
	case strings.Contains(value, ":"):
		return "", ""
	case findKindOfFolder(value) != "":
		scheme := findKindOfFolder(value) + ":"
		return wrong + "; put " + scheme + " before this folder", scheme + value
	case lower == "sqlite3", strings.HasPrefix(lower, "sqlite") && formatName.MatchString(lower):
		return wrong + "; did you mean sqlite?", "sqlite"
	case formatName.MatchString(lower):
		return wrong + "; did you mean journal?", "journal"
	case slices.Contains([]string{"pg", "pgsql", "psql"}, lower):
		return wrong + "; did you mean postgres?", "postgres"
	case strings.HasPrefix(lower, "postgres"):
		return wrong + ", as postgres://HOST/DATABASE", ""
	case strings.HasSuffix(lower, ".sqlite") || strings.HasSuffix(lower, ".db"):
		return wrong, "sqlite:" + value
	case strings.HasSuffix(lower, ".json"):
		return wrong, "file:" + value
	case strings.ContainsAny(value, `/\.`), pathname.Exists(value): // verify also takes the path of a backup
		return "", ""
	}
	if meant := Nearest(value, []string{"sqlite", "journal", "postgres", "markdown"}); meant != "" {
		return wrong + "; did you mean " + meant + "?", meant
	}
	return "", ""
}

// findKindOfFolder returns the scheme of the stores that a folder holds, or "". A folder with backups has none, since
// verify takes it as it is.
func findKindOfFolder(path string) string {
	entries, _ := os.ReadDir(path) // the command reports a folder that it cannot read
	holds := func(pattern string) bool {
		return slices.ContainsFunc(entries, func(entry os.DirEntry) bool {
			matches, _ := filepath.Match(pattern, entry.Name()) // the patterns are valid
			return matches
		})
	}
	switch {
	case holds("*.tar.gz"):
		return ""
	case holds("authority-store-*.json"):
		return "file"
	case holds("authority-*.sqlite"):
		return "sqlite"
	}
	return ""
}

// HoldsPassword reports whether an argument may contain a server's password, which must never be printed.
var HoldsPassword = pgurl.MayHoldPassword

func containsPassword(words []string) bool { return slices.ContainsFunc(words, HoldsPassword) }

// maskPasswords replaces the words that may hold a password. A flag keeps its name.
func maskPasswords(words []string) []string {
	words = slices.Clone(words)
	for i, word := range words {
		if !HoldsPassword(word) {
			continue
		}
		words[i] = "postgres://***"
		if flag, _, has := strings.Cut(word, "="); has && strings.HasPrefix(flag, "-") && !strings.Contains(flag, ":") {
			words[i] = flag + "=" + words[i]
		}
	}
	return words
}
