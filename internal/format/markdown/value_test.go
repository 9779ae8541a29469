package markdown

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Short names for what these tests take apart and put together.
var text = canonical.Text

func members(object []byte) map[string][]byte { return canonical.MapOf(object) }
func object(m map[string][]byte) []byte       { return canonical.Map(m).Spell() }
func elements(list []byte) [][]byte           { return slices.Collect(canonical.Elements(list)) }
func array(values [][]byte) []byte            { return canonical.List(values...) }
