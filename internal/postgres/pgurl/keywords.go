package pgurl

import (
	"errors"
	"regexp"
	"strings"
	"sync"
)

var (
	keywordPair = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(?s)^([\w.]+)\s*=\s*(?:'((?:[^'\\]|\\.)*)'|((?:[^\s'\\]|\\.)(?:[^\s\\]|\\.)*)|$)\s*`)
	})
	backslash = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?s)\\(.)`) })
)

// keywordsToURL turns "host=db dbname=loopx" into a URL.
func keywordsToURL(text string) (string, error) {
	var pairs, last []string
	var database string
	for text != "" {
		match := keywordPair().FindStringSubmatch(text)
		if match == nil {
			return "", errors.New(`the connection string is not a list of NAME=VALUE; put a value with spaces in single quotes, and write ' and \ in it as \' and \\`)
		}
		text = text[len(match[0]):]
		name, quoted, value := match[1], match[2] != "", escape(backslash().ReplaceAllString(match[2]+match[3], "$1"))
		switch {
		case name == "dbname":
			database = value
		// The quotes show where the secret ends. Put it last, so that no later parameter is suspected of
		// being part of it.
		case quoted && (name == password || name == keyPassword):
			last = append(last, name+"="+value)
		default:
			pairs = append(pairs, name+"="+value)
		}
	}
	return strings.TrimSuffix("postgres:///"+database+"?"+strings.Join(append(pairs, last...), "&"), "?"), nil
}
