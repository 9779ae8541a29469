package pgurl

import (
	"path"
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

// RoleOf returns the role that a connection string names, or "".
func RoleOf(text string) string {
	a, _ := Parse(text) // an invalid string names none
	return a.Role()
}

// WithRole returns the URL text with another role's name. A string that Parse refuses is returned unchanged.
func WithRole(text, role string) string {
	a, err := Parse(text)
	if err != nil || a.Role() == role {
		return text
	}
	if renamed := strings.Replace(a.WithoutRole(), "://", "://"+escape(role)+"@", 1); RoleOf(renamed) == role {
		return renamed
	}
	return a.withParameters(map[string]string{"user": role})
}

// SameProject is like SameAddress, but also compares what follows the last dot of the roles. A provider's pooler
// selects the project by that.
func SameProject(a, b string) bool {
	return SameAddress(a, b) && path.Ext(RoleOf(a)) == path.Ext(RoleOf(b))
}

// SameRoute is like Equivalent, but allows another role of the same project.
func SameRoute(a, b string) bool { return SameProject(a, b) && Equivalent(WithRoleOf(a, b), b) }

func isLoginParameter(pair string) bool {
	name, _, _ := strings.Cut(pair, "=")
	return slices.Contains([]string{"user", "passfile", "sslcert", "sslkey"}, name)
}
