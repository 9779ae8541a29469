package decisions

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Omissions lists what the serving host has but does not send to joined hosts.
type Omissions struct {
	// Settings lists all withheld settings; a joined host is told only of the first few.
	Settings []Withheld
	// Lines are the withheld lines of the state file's prose.
	Lines []OmittedLines
	// Prose says why all of the prose is withheld, or is empty.
	Prose string
}

// OmittedLines is a range of lines of the state file, counted from 1.
type OmittedLines struct {
	First  int    `json:"first_line"`
	Last   int    `json:"last_line"`
	Reason string `json:"reason"`
}

// ReasonLocalSection is the reason for lines that are withheld by design. Nearly every state file has some.
const ReasonLocalSection = "each host writes its own Next Action and Progress Ledger"

// StopsTurns reports whether agents on joined hosts need the withheld part to get a turn.
func (w Withheld) StopsTurns() bool { return slices.Contains(turnParts, w.Name) }

// FindOmissions applies the service's filters and then a joined host's to the serving host's files, and returns what
// they drop.
func FindOmissions(place authority.Place, registration fence.Registration) (o Omissions) {
	stateFile := registration.StateFile
	registration.StateFile = ""
	for _, w := range Read(place, registration).allWithheld {
		if !slices.Contains(o.Settings, w) {
			o.Settings = append(o.Settings, w)
		}
	}
	if stateFile == "" {
		return o
	}
	state, err := system.ReadFile(stateFile)
	if err != nil {
		o.Prose = "the state file cannot be read: " + failure.FirstLine(err)
	} else if o.Lines, err = findOmittedLines(string(state)); err != nil {
		o.Prose = err.Error()
	}
	return o
}

func findOmittedLines(state string) (ranges []OmittedLines, err error) {
	all := numberLines(state)
	kept, dropped, err := separateSharedLines(all, false)
	if err != nil {
		return nil, err
	}
	kept, droppedByHost, err := separateSharedLines(kept, false)
	if err == nil {
		err = checkProseInstallable(kept)
	}
	if err != nil {
		return nil, err
	}
	dropped = append(dropped, droppedByHost...)
	slices.SortStableFunc(dropped, func(a, b droppedLine) int { return cmp.Compare(a.number, b.number) })
	hasText := map[int]bool{}
	for _, line := range all {
		hasText[line.number] = hasText[line.number] || strings.TrimSpace(line.text) != ""
	}
	for _, line := range dropped {
		if !hasText[line.number] {
			continue
		}
		previous := line.number - 1
		for previous > 0 && !hasText[previous] {
			previous--
		}
		if last := len(ranges) - 1; last >= 0 && ranges[last].Reason == line.reason && ranges[last].Last >= previous {
			ranges[last].Last = line.number
		} else {
			ranges = append(ranges, OmittedLines{line.number, line.number, line.reason})
		}
	}
	return ranges, nil
}

// checkProseInstallable fails if a joined host would refuse the prose, and names the line that causes it.
func checkProseInstallable(lines []proseLine) error {
	prose := joinLines(lines)
	blocks, err := markdown.Parse([]byte(prose)).Blocks()
	if err != nil {
		return fmt.Errorf("the state file is malformed without the lines that are withheld: %w", err)
	}
	if !isRefusedByHost(prose) {
		return nil
	}
	for _, f := range markdown.Inspect(markdown.Files{State: []byte(prose)}, time.Time{}).Findings {
		if f.Code == markdown.CodeOpenFence {
			return fmt.Errorf("line %d of the state file begins an open code fence or comment", lines[f.Line-1].number)
		}
	}
	starts := []int{0}
	for i, block := range blocks {
		starts = append(starts, starts[i]+len(block.Text))
	}
	refused := sort.Search(len(blocks)-1, func(i int) bool { return isRefusedByHost(prose[:starts[i+1]]) })
	first := lines[strings.Count(prose[:starts[refused]], "\n")]
	return fmt.Errorf("a host would read the text from line %d of the state file as part of another section; give it a `## ` heading of its own", first.number)
}

// isRefusedByHost tries the prose on a model of a joined host's state file.
func isRefusedByHost(prose string) bool {
	owners, err := splitStateFile(prose)
	if err != nil {
		return true
	}
	section := func(heading string, role markdown.Role) string {
		marker := "<!-- loopx:todo-region-v0 role=" + string(role)
		return "## " + heading + "\n" + marker + " begin -->\n" + marker + " end -->\n"
	}
	state := section(markdown.HeadingUser, markdown.RoleUser) + section(markdown.HeadingAgent, markdown.RoleAgent)
	if slices.ContainsFunc(owners, piece{kind: todoSection, name: string(markdown.RoleArchive)}.hasSameKindAndName) {
		state += section(markdown.HeadingArchive, markdown.RoleArchive)
	}
	state += "## Next Action\n\n## Progress Ledger\n"
	local, _ := splitStateFile(state) // the model is well-formed
	_, err = withProse(state, owners, local, []pieceKind{ownersText})
	return err != nil
}
