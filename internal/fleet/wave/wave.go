// Package wave divides a plan into waves and decides its next step, without I/O or a clock.
package wave

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
)

// Default is the default list of wave sizes: one Goal first, then growing waves.
const Default = "1,10,25%,rest"

// Sizes parses wave sizes such as "1,10,25%,rest" and returns the number of Goals in each wave. A percentage
// refers to all Goals and is rounded up. Empty waves are omitted.
func Sizes(text string, goals int) ([]int, error) {
	var sizes []int
	left := goals
	words := strings.Split(text, ",")
	for i, word := range words {
		if word == "rest" && i < len(words)-1 {
			return nil, fmt.Errorf("%q has a wave after the rest", text)
		}
		size, err := parseSize(word, goals, left)
		if err != nil {
			return nil, err
		}
		if size = min(size, left); size > 0 {
			sizes = append(sizes, size)
			left -= size
		}
	}
	if left > 0 {
		return nil, fmt.Errorf("%q leaves out %d of %d Goals: end it with rest", text, left, goals)
	}
	return sizes, nil
}

func parseSize(word string, goals, left int) (int, error) {
	if word == "rest" {
		return left, nil
	}
	digits, percent := strings.CutSuffix(word, "%")
	n, err := strconv.ParseUint(digits, 10, 31)
	if err != nil || n == 0 || percent && n > 100 || digits[0] == '+' {
		return 0, fmt.Errorf("%q is no size of a wave: write a number of Goals, a percentage up to 100%%, or rest", word)
	}
	if percent {
		return (goals*int(n) + 99) / 100, nil
	}
	return int(n), nil
}

// Act is the kind of a plan's next step.
type Act int

// The acts.
const (
	Wait    Act = iota
	Release     // the Goals of a wave may begin to move
	Finish      // nothing is left to do
	Stop        // a request has failed
)

// Step is the next step of a plan.
type Step struct {
	Act
	Wave int    // the wave to release
	Why  string // why the plan stops
}

// Next decides a plan's next step. begun counts the open requests of all released waves by state. waiting is the
// first wave that has not been released, or 0 if there is none.
func Next(p fleet.Plan, begun map[fleet.State]int, waiting int, now time.Time) Step {
	if p.Phase != fleet.Moving {
		return Step{Act: Wait}
	}
	var surprises []string
	working := false
	for _, state := range fleet.States {
		switch n := begun[state]; {
		case n == 0 || state == fleet.Settled || state == fleet.Skipped:
		case state.Surprise():
			surprises = append(surprises, fmt.Sprintf("%d %s", n, fleet.Word(state)))
		default:
			working = true
		}
	}
	switch {
	case surprises != nil:
		return Step{Act: Stop, Why: strings.Join(surprises, ", ")}
	case working:
		return Step{Act: Wait}
	case waiting == 0:
		return Step{Act: Finish}
	case p.Limits.Opens(now) > 0:
		return Step{Act: Wait}
	}
	return Step{Act: Release, Wave: waiting}
}
