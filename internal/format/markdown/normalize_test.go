package markdown

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestNormalizeField(t *testing.T) {
	for _, c := range []struct{ key, given, want string }{
		{"text", `" a\n b "`, `"a b"`},
		{"text", `" "`, ""},
		{"action_kind", `" Poll"`, `"poll"`},
		{"action_kind", `"two words"`, ""},
		{"note", `7`, ""},
		{"required_capabilities", `["Net-access","net_access"]`, `["net_access"]`},
		{"required_write_scopes", `["src/**","/etc"]`, ""},
		{"title", `"Paint"`, ""},
	} {
		assert.Equal(t, c.want, string(NormalizeField(c.key, []byte(c.given))), "%s %s", c.key, c.given)
	}
}
