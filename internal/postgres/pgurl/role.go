package pgurl

import (
	"slices"
	"strings"
)

// WithRoleOf returns the URL text, without secrets, with the role and the credential files of another URL in place of
// its own. A string that Parse refuses is returned unchanged.
func WithRoleOf(text, other string) string {
	a, err := Parse(text)
	if err != nil {
		return text
	}
	login, err := Parse(other)
	if err != nil {
		return text
	}
	base, query, _ := strings.Cut(a.WithoutRole(), "?")
	_, loginQuery, _ := strings.Cut(login.public, "?")
	pairs := slices.DeleteFunc(strings.Split(query, "&"), func(pair string) bool { return pair == "" || isLoginParameter(pair) })
	for pair := range strings.SplitSeq(loginQuery, "&") {
		if isLoginParameter(pair) {
			pairs = append(pairs, pair)
		}
	}
	base = strings.Replace(base, "://", "://"+login.role, 1)
	return strings.TrimSuffix(base+"?"+strings.Join(pairs, "&"), "?")
}

func isLoginParameter(pair string) bool {
	name, _, _ := strings.Cut(pair, "=")
	return slices.Contains([]string{"user", "passfile", "sslcert", "sslkey"}, name)
}
