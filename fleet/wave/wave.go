// Package wave says in which waves the Goals of a plan move, and what comes next. It looks at numbers
// alone: it opens nothing, and the time is given to it.
package wave

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/fleet"
)

// Default begins with one Goal and then takes more and more.
const Default = "1,10,25%,rest"

// Sizes reads waves such as "1,10,25%,rest" for a number of Goals, and returns how many each wave has.
// A percentage is of all Goals, rounded up. Waves for which no Goal is left are left out.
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

// Act is what can come next.
type Act int

// The acts.
const (
	Wait    Act = iota
	Release     // the Goals of a wave may begin to move
	Finish      // nothing is left to do
	Stop        // something is not as it should be
)

// Step is what comes next in a plan.
type Step struct {
	Act
	Wave int    // the one to release
	Why  string // it stops
}

// Next says what comes next. Begun are the open requests of all waves that were released, by state;
// waiting is the first wave that was not, 0 where all were.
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
