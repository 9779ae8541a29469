package ladder

import (
	"cmp"
	"embed"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
)

//go:embed scripts
var scripts embed.FS

// claimGroups are the prefixes of claim ids, in the order in which the claims are listed and run. Privacy is last,
// because it checks the output of all other claims.
var claimGroups = strings.Fields(`authority preview usage phases holds freeze abort import compare promote cutover rollback ways
	retry closed record export evidence unreachable postgresql loopx crash grants heads legacy rehearse read canary qualify soak privacy`)

// Claim is a statement in the README or the manual, with the script that tests it.
type Claim struct {
	ID     string // the script's name; an id is never reused for another claim
	Text   string
	Source string // the page that makes the claim
	Digest authority.Digest
	script []byte
}

// Claims returns all embedded claims, sorted by group.
func Claims() ([]Claim, error) {
	entries, err := scripts.ReadDir("scripts")
	if err != nil {
		return nil, err
	}
	var all []Claim
	for _, entry := range entries {
		text, err := scripts.ReadFile(path.Join("scripts", entry.Name()))
		if err != nil {
			return nil, err
		}
		lines := strings.SplitN(string(text), "\n", 3)
		if len(lines) < 3 || !strings.HasPrefix(lines[0], "# ") || !strings.HasPrefix(lines[1], "# ") {
			return nil, fmt.Errorf("%s does not begin with two comments, the claim and where it is made", entry.Name())
		}
		c := Claim{ID: strings.TrimSuffix(entry.Name(), ".txtar"), Text: lines[0][2:], Source: lines[1][2:], Digest: authority.DigestOf(text), script: text}
		if c.groupIndex() < 0 {
			return nil, fmt.Errorf("%s belongs to no part of an operator's day", entry.Name())
		}
		all = append(all, c)
	}
	slices.SortStableFunc(all, func(a, b Claim) int { return cmp.Compare(a.groupIndex(), b.groupIndex()) })
	return all, nil
}

func (c Claim) groupIndex() int {
	group, _, _ := strings.Cut(c.ID, ".")
	return slices.Index(claimGroups, group)
}
