package reason

import (
	"strings"
	"testing"
)

func TestAdviceNamesEachKnownCodeOnce(t *testing.T) {
	for _, row := range advice {
		for _, code := range strings.Fields(row.codes) {
			if _, listed := Lookup(code); !listed || Advise(code) != row.Advice {
				t.Errorf("%s: in the catalogue: %t; advice %+v and %+v", code, listed, Advise(code), row.Advice)
			}
		}
	}
}
