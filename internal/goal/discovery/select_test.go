package discovery

import "testing"

func TestOfTwoGoalsWithOneIDTheEnclosingProjectsIsKept(t *testing.T) {
	own, other := Found{ID: "shop"}, Found{ID: "shop", InOtherProject: true}
	for _, selected := range [][]Found{{own, other}, {other, own}} {
		unique, twins := SplitOffTwins(selected)
		if len(unique) != 1 || unique[0].InOtherProject {
			t.Errorf("kept %+v, want only the enclosing project's Goal", unique)
		}
		if len(twins) != 1 || !twins[0].InOtherProject {
			t.Errorf("left out %+v, want only the other project's Goal", twins)
		}
	}
}
