package pgurl

import (
	"slices"
	"strings"
)

const targetSessionAttrs = "target_session_attrs"

// TargetSessionAttrs returns the value of that parameter in this process, or "" if nothing sets it.
func TargetSessionAttrs(text string) string {
	a, _ := Parse(text) // the driver refuses an invalid string
	return a.resolveParameters(a.parametersFromEnvironment())[targetSessionAttrs]
}

// WithHostChoiceOf returns the URL text with the target_session_attrs and connect_timeout of another. It keeps a
// parameter that the other lacks, except that among several hosts no target_session_attrs is a choice too. A string
// that Parse refuses is returned unchanged.
func WithHostChoiceOf(text, other string) string {
	a, errText := Parse(text)
	wanted, errOther := Parse(other)
	if errText != nil || errOther != nil {
		return text
	}
	changed := map[string]string{}
	for _, name := range []string{targetSessionAttrs, "connect_timeout"} {
		if value := wanted.settings[name]; value != "" && value != a.settings[name] {
			changed[name] = value
		}
	}
	if len(changed) > 0 {
		text = a.withParameters(changed)
	}
	if a.choiceOfHost() != "" && wanted.choiceOfHost() == "" {
		return withoutParameter(text, targetSessionAttrs)
	}
	return text
}

func withoutParameter(url, name string) string {
	base, query, _ := strings.Cut(url, "?")
	pairs := slices.DeleteFunc(strings.Split(query, "&"), func(pair string) bool {
		return strings.HasPrefix(pair, name+"=")
	})
	return strings.TrimSuffix(base+"?"+strings.Join(pairs, "&"), "?")
}
