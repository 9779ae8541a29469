package markdown

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// The task classes that LoopX assumes for a Todo whose metadata gives none.
const (
	classWork    = "advancement_task"
	classMonitor = "continuous_monitor"
)

// Action kinds that decide the class of a Todo by themselves.
var (
	workKinds = strings.Fields("advance analyze benchmark_run codex_run compact_blocker_writeback compare execute fix " +
		"implement rebuild rebuild_score repair run run_eval test validate writeback")
	monitorKinds = strings.Fields("external_evidence monitor observe poll watch")
)

// wordSet is a list of alternatives. It matches a text that contains one of them as a whole word.
type wordSet []string

// The phrases by which LoopX 2.1.1 classifies a Todo. A pattern matches if its word sets occur in order,
// with any text between them.
var (
	waitSubjects = wordSet{"owner", "user", "credential", "prerequisite", "evidence"}

	// strongMonitorPatterns make a Todo a monitor, whatever else its text says.
	strongMonitorPatterns = [][]wordSet{
		{{"do not"}, {"launch", "run", "execute", "start"}, {"until"}},
		{{"only", "just"}, {"after", "when", "once"}, append(wordSet{"approval"}, waitSubjects...)},
		{{"credential", "gcp", "gcs", "gcp_project", "gcp_sa_key", "gs://"},
			{"missing", "required", "provide", "proof", "prerequisite", "gate", "gated"}},
		{{"readiness", "proof"}, {"before any formal"}, {"run"}},
		{{"remaining formal"}, {"path"}},
		{{"route", "input"}, {"absent"}},
		{{"0"}, {"candidate", "candidates"}},
	}
	// weakMonitorPatterns make a Todo a monitor unless its text also describes work.
	weakMonitorPatterns = [][]wordSet{
		{{"blocked", "gated", "waiting"}, append(wordSet{"substrate", "proof"}, waitSubjects...)},
		{{"dependency monitor", "observation lane", "monitor-only"}},
	}
	monitorVerbs = wordSet{"observe", "poll", "watch"}

	workVerbs = wordSet(strings.Fields("implement add make fix build wire define compare run execute test validate rebuild repair " +
		"archive publish merge write attribute collect aggregate generate produce materialize rerun repeat eval evaluate score"))
	workPhrases = wordSet{"implementation slice", "validation-backed patch", "smoke fixture", "regression suite",
		"readiness scan", "source preflight", "setup-readiness scan"}
)

// inferTaskClass returns the task class that LoopX's import gives to a Todo without one: from its action
// kind, or else from its text. The head must store this class, because LoopX reads back the state file
// that it renders, assumes the class again, and refuses a head that differs. TestAssumedClassIsLoopXs
// compares the result with LoopX 2.1.1.
func inferTaskClass(kind, text string) string {
	text = strings.ToLower(text)
	waiting := func(order []wordSet) bool { return containsInOrder(text, order) }
	switch {
	case slices.Contains(workKinds, kind):
		return classWork
	case slices.Contains(monitorKinds, kind), slices.ContainsFunc(strongMonitorPatterns, waiting):
		return classMonitor
	case startsWithWord(text, workVerbs), containsInOrder(text, []wordSet{workPhrases}):
		return classWork
	case startsWithWord(text, monitorVerbs), slices.ContainsFunc(weakMonitorPatterns, waiting):
		return classMonitor
	}
	return classWork
}

// Reclassification is a row without a task class that gets another one in a store than LoopX gives it in Markdown.
// There LoopX reads only the first 500 characters; its own import, like this one, reads the whole text.
type Reclassification struct {
	Row                 *Row
	InMarkdown, InStore string
}

// Reclassifications returns the rows whose task class a migration changes.
func (g *Goal) Reclassifications() (all []Reclassification) {
	if g.Listing == nil {
		return nil
	}
	for _, row := range g.Listing.Rows {
		if row.Fields["task_class"] != nil || len(row.Text) <= textLimit {
			continue
		}
		kind := row.Fields.Text("action_kind")
		r := Reclassification{row, inferTaskClass(kind, truncateText(row.Text)), inferTaskClass(kind, row.Text)}
		if r.InMarkdown != r.InStore {
			all = append(all, r)
		}
	}
	return all
}

// containsInOrder reports whether text has a word from each set, in the given order.
func containsInOrder(text string, order []wordSet) bool {
	at := 0
	for _, alternatives := range order {
		if at = alternatives.endOfFirstMatch(text, at); at < 0 {
			return false
		}
	}
	return true
}

// endOfFirstMatch returns the earliest offset at which one of the words ends in text[from:], or -1.
func (w wordSet) endOfFirstMatch(text string, from int) int {
	first := -1
	for _, word := range w {
		if end := endOfWord(text, word, from); end >= 0 && (first < 0 || end < first) {
			first = end
		}
	}
	return first
}

func endOfWord(text, word string, from int) int {
	for at := from; ; at++ {
		next := strings.Index(text[at:], word)
		if next < 0 {
			return -1
		}
		at += next
		if end := at + len(word); isWordBoundary(text, at) && isWordBoundary(text, end) {
			return end
		}
	}
}

// startsWithWord reports whether one of the words comes at the start of the text, or right after a colon.
func startsWithWord(text string, w wordSet) bool {
	for rest, more := text, true; more; {
		for _, word := range w {
			if hasPrefix(rest, word) && isWordBoundary(rest, len(word)) {
				return true
			}
		}
		at := strings.IndexFunc(rest, func(r rune) bool { return r == ':' || r == '：' })
		if more = at >= 0; more {
			_, size := utf8.DecodeRuneInString(rest[at:])
			rest = stripLeft(rest[at+size:])
		}
	}
	return false
}

// isWordBoundary reports whether Python's \b matches at this offset.
func isWordBoundary(text string, at int) bool {
	before, _ := utf8.DecodeLastRuneInString(text[:at])
	after, _ := utf8.DecodeRuneInString(text[at:])
	return isWord(before) != isWord(after)
}
