package pgurl

import (
	"cmp"
	"net/url"
	"strings"
)

// SameDatabase reports whether two connection strings name one database, whatever their roles and TLS settings.
func SameDatabase(a, b string) bool {
	first, second := parse(fromKeywords(a)), parse(fromKeywords(b))
	return first != nil && second != nil && location(first) == location(second)
}

func location(u *url.URL) [4]string {
	q := u.Query()
	return [4]string{cmp.Or(q.Get("host"), u.Hostname()), cmp.Or(q.Get("port"), u.Port()),
		cmp.Or(q.Get("dbname"), strings.TrimPrefix(u.Path, "/")), q.Get("service")}
}
