package decisions

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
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

// minimalStateFile has the sections that every joined host has. An unclosed code fence can hide them in the owner's file.
const minimalStateFile = `## User Todo / Owner Review Reading Queue
<!-- loopx:todo-region-v0 role=user begin -->
<!-- loopx:todo-region-v0 role=user end -->
## Agent Todo
<!-- loopx:todo-region-v0 role=agent begin -->
- [ ] A Todo
<!-- loopx:todo-region-v0 role=agent end -->
## Next Action

## Progress Ledger
`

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
		o.Prose = "the state file cannot be read: " + hold.FirstLine(err)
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
		err = checkProseInstallable(joinLines(kept), joinLines(all))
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

// checkProseInstallable fails if a joined host, which has the Todos of the owner's state file, would refuse the prose.
func checkProseInstallable(prose, state string) error {
	owners, err := splitStateFile(prose)
	if err != nil {
		return fmt.Errorf("the state file is malformed without the lines that are withheld: %w", err)
	}
	own, _ := splitStateFile(state)              // separateSharedLines has already parsed it
	plain, _ := splitStateFile(minimalStateFile) // this constant is well-formed
	own = slices.DeleteFunc(own, func(p piece) bool { return p.kind != todoSection })
	for i, section := range own {
		own[i].text = withoutTypedLines(section.text)
	}
	// A host has one section of each role. Where the owner has repeated a heading, the longer one has the Todos.
	slices.SortStableFunc(own, func(a, b piece) int { return cmp.Compare(len(b.text), len(a.text)) })
	var local []piece
	for _, p := range append(own, plain...) {
		if !slices.ContainsFunc(local, p.hasSameKindAndName) {
			local = append(local, p)
		}
	}
	_, err = withProse(joinPieces(local), owners, local, []pieceKind{ownersText})
	return err
}

var rowOrMarker = regexp.MustCompile(`^[ \t]*(\n|<!-- loopx:|[-*] \[.\])`)

// withoutTypedLines reduces a Todo section to its heading, rows, markers and blank lines, as a host renders it.
func withoutTypedLines(section string) string {
	var rendered strings.Builder
	for line := range strings.Lines(section) {
		if rendered.Len() == 0 || rowOrMarker.MatchString(line) {
			rendered.WriteString(line)
		}
	}
	return rendered.String()
}
