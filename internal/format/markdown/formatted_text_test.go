package markdown

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestWhatFormattersDoIsFormatting(t *testing.T) {
	for original, formatted := range map[string]string{
		"two  words":         "two\n  words",
		"*all* of __it__":    "_all_ of **it**",
		"***both***":         "**_both_**",
		`src/* \ _old`:       `src/\* \\ \_old`,
		`a\.b`:               "a.b",
		"a - b # 12. c":      `a \- b \# 12\. c`,
		"run `` make `` now": "run `make` now",
		"a ` b":              "a \\` b",
		"使用Go语言":             "使用 Go 语言",
	} {
		assert.True(t, isFormattingOf(formatted, original), "%q to %q counts as an edit", original, formatted)
	}
}

func TestWhatOnlyPeopleDoIsNoFormatting(t *testing.T) {
	for original, edited := range map[string]string{
		"userid":         "user_id",
		"build/*":        "build/",
		"rm -rf / tmp/x": "rm -rf /tmp/x",
		"2 5 kg":         "25 kg",
		"25 kg":          "2 5 kg",
		"never":          "**never**",
		"run make":       "run `make`",
		"test_*":         "test__",
		"match a.b":      `match a\.b`,
		"a-b":            `a\-b`,
		`C:tmp`:          `C:\tmp`,
		`\\server`:       `\server`,
		"`a*b*`":         "`a_b_`",
		"`a*`":           "`a\\*`",
		"src/":           "src/*",
	} {
		assert.False(t, isFormattingOf(edited, original), "%q to %q counts as formatting", original, edited)
	}
}
