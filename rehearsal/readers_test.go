package rehearsal

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
)

func TestOnlyAThirdArmAssignsBlame(t *testing.T) {
	difference := check.Difference{Field: "lease.owner", Want: "ana", Got: "ben"}
	differs := check.Comparison{Differences: []check.Difference{difference}}
	same := check.Comparison{}
	copies := []*trial{{arm: "sqlite"}, {arm: "file"}, {arm: "postgresql"}}
	pairs := []check.Pair{{Want: 0, Got: 1}, {Want: 0, Got: 2}}

	for name, test := range map[string]struct {
		results []check.Comparison // one for each pair
		want    string
	}{
		"sqlite differs from both others": {[]check.Comparison{differs, differs}, "sqlite"},
		"sqlite differs only from file":   {[]check.Comparison{differs, same}, "file"},
		"no third arm":                    {[]check.Comparison{differs}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			readers := readerCopies{copies: copies, pairs: pairs[:len(test.results)]}
			got := readers.armAtFault(test.results, 0, difference)
			assert.Equal(t, test.want, got, "the wrong arm is blamed")
		})
	}
}

func TestTwoStoresDoNotOutvoteMarkdownFiles(t *testing.T) {
	difference := check.Difference{Field: "should_run", Want: "false", Got: "true"}
	differs := check.Comparison{Differences: []check.Difference{difference}}
	readers := readerCopies{
		copies: []*trial{{arm: "legacy"}, {arm: "file"}, {arm: "sqlite"}},
		pairs:  []check.Pair{{Got: 1, Across: check.FromMarkdown}, {Got: 2, Across: check.FromMarkdown}},
	}
	assert.Empty(t, readers.armAtFault([]check.Comparison{differs, differs}, 0, difference), "an arm is blamed")
}
