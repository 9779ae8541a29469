// Package storename parses the names that users type for a kind of store, such as sqlite or postgres.
package storename

import (
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
)

// ServiceTenant marks the selector of a joined host. LoopX calls the hook only for PostgreSQL, so
// that selector names this tenant and the service's alias, whichever store holds the Goal.
const ServiceTenant = "loopx-migrate-service"

// kinds has the stored names, and the words that the screens use.
var kinds = map[string]authority.Kind{
	"legacy":     authority.KindLegacy,
	"markdown":   authority.KindLegacy,
	"journal":    authority.KindFile,
	"file":       authority.KindFile,
	"sqlite":     authority.KindSQLite,
	"postgres":   authority.KindPostgreSQL,
	"postgresql": authority.KindPostgreSQL,
}

// ParseKind returns the kind that text names, in any letter case and with or without a colon.
func ParseKind(text string) (authority.Kind, bool) {
	kind, ok := kinds[strings.ToLower(strings.TrimSuffix(text, ":"))]
	return kind, ok
}

// ForPeople returns the manual's word for a stored name of a kind, such as journal for file. Other text is returned
// unchanged.
func ForPeople(name string) string {
	switch authority.Kind(strings.TrimSuffix(name, ":")) {
	case authority.KindLegacy:
		return "markdown"
	case authority.KindFile:
		return "journal"
	}
	return name
}

// ListForPeople is [ForPeople] for each name in a list.
func ListForPeople(list, separator string) string {
	names := strings.Split(list, separator)
	for i, name := range names {
		names[i] = ForPeople(name)
	}
	return strings.Join(names, separator)
}

// Parse is [ParseKind] without the Markdown files, which cannot be opened as a store.
func Parse(text string) (authority.Kind, bool) {
	if kind, ok := ParseKind(text); ok && KeepsHistory(kind) {
		return kind, true
	}
	return "", false
}

// URL expands the name of a kind to the URL of its default location, which for PostgreSQL is
// server. Other text is returned unchanged. It reports false if a server is needed and is empty.
func URL(text, server string) (string, bool) {
	kind, ok := Parse(text)
	switch {
	case !ok:
		return text, true
	case kind == authority.KindPostgreSQL:
		return server, server != ""
	}
	return string(kind) + ":", true
}

// ListServers returns those words that are connection strings, without their passwords.
func ListServers(words []string) (urls []string) {
	for _, word := range words {
		if _, isName := Parse(word); !isName && pgurl.Is(word) {
			urls = append(urls, pgurl.Conceal(word))
		}
	}
	return urls
}

// IsMarkdown reports whether text is an attempt to name the Markdown files, which have no name as a store.
func IsMarkdown(text string) bool {
	kind, _ := ParseKind(text)
	name := strings.TrimSuffix(strings.ToLower(text), ":")
	isFile := strings.HasSuffix(name, ".md") && !strings.Contains(name, ":")
	return kind == authority.KindLegacy || isFile
}
