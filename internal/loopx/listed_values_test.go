package loopx

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

func TestWhichListedValuesDifferFromTheStore(t *testing.T) {
	const scopes = `"required_write_scopes":`
	for name, c := range map[string]struct{ stored, listed, want string }{
		"a note's first line":  {`"note":"a\nb"`, `"note":"a"`, "note"},
		"a collapsed note":     {`"note":"a\nb"`, `"note":"a b"`, "note"},
		"a dropped reason":     {`"reason":"a"`, ``, "reason"},
		"a split scope":        {scopes + `["a,b"]`, scopes + `["a","b"]`, "required_write_scopes"},
		"an invented claim":    {``, `"claimed_by":"ana"`, "claimed_by"},
		"a default class":      {``, `"task_class":"advancement_task"`, ""},
		"another position":     {`"index":1`, `"index":2`, ""},
		"a later field":        {`"colour":"red"`, ``, ""},
		"sorted exclusions":    {`"excluded_agents":["b","a"]`, `"excluded_agents":["a","b"]`, ""},
		"a lost exclusion":     {`"excluded_agents":["b","a"]`, `"excluded_agents":["a"]`, "excluded_agents"},
		"a collapsed text":     {`"text":" a\n\u001cb"`, `"text":"a b"`, ""},
		"a marked cut":         {`"text":"a  b c"`, `"text":"a b…"`, ""},
		"a cut without a mark": {`"text":"a b c"`, `"text":"a b"`, "text"},
		"another text":         {`"text":"a b c"`, `"text":"b…"`, "text"},
	} {
		stored, listed := canonical.MapOf([]byte("{"+c.stored+"}")), canonical.MapOf([]byte("{"+c.listed+"}"))
		assert.Equal(t, c.want, strings.Join(FindMislistedFields(stored, listed), " "), name)
	}
}
