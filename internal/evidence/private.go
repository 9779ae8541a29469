package evidence

import (
	"bytes"
	"encoding/json"
	"fmt"
	"html"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Private lists the texts of this Goal's records and the paths of this host, which must not appear in a bundle.
// The general rules for paths, addresses and credentials apply even if it is empty.
type Private struct {
	Texts []string
	Paths []string
}

// PrivateError rejects a file that contains private data, without repeating that data.
type PrivateError struct {
	File string
	What string
	// Digest is the start of the SHA-256 of the match, so that two matches can be told apart.
	Digest string
}

// Error names the file and the kind of what was found.
func (e *PrivateError) Error() string {
	return fmt.Sprintf("%s holds %s (sha256 %s...): evidence is shared, so it was not written", e.File, e.What, e.Digest)
}

// privateRules are the patterns of private data that apply on every host.
var privateRules = sync.OnceValue(func() []privateRule {
	rule := func(what, pattern string) privateRule { return privateRule{what, regexp.MustCompile(pattern)} }
	return []privateRule{
		rule("an absolute path", `(?:^|[\s"'=(:,;>\x60])(?:/[A-Za-z0-9._@+-]+){2,}`),
		rule("an absolute path", `(?:^|[\s"'=(:,;>\x60])/(?:home|root|tmp|var|srv|etc|opt|usr|mnt|media|private|proc|run|Users|Volumes|work|data)\b`),
		rule("an absolute path", `(?:^|[\s"'=(,;>\x60])(?:[A-Za-z]:\\|~/|\\\\[A-Za-z0-9])`),
		rule("the address of a server", `[a-z][a-z0-9+]*://[^\s"'<]`),
		rule("a credential", `(?i)(?:password|passwd|pgpass|secret|api[_-]?key|access[_-]?token|bearer)["']?\s*[=: ]\s*["']?[^\s"',}<]`),
		rule("a credential", `-----BEGIN [A-Z ]+-----|\b(?:ghp|gho|github_pat|xox[bp]|sk-[A-Za-z0-9]|AKIA)[A-Za-z0-9_-]{8,}`),
	}
})

type privateRule struct {
	what    string
	pattern *regexp.Regexp
}

// svgNamespace is the only URL that a page may contain. It is an XML namespace, not a server's address.
const svgNamespace = `xmlns="http://www.w3.org/2000/svg"`

// minTextLength is the shortest record text that is searched for. Shorter ones are common words that may appear
// anywhere.
const minTextLength = 8

// Scan searches a file for private data, both in its raw and in its decoded form. No flag can disable it.
func (p Private) Scan(name string, content []byte) error {
	for _, form := range rawAndDecodedText(name, content) {
		form = strings.ReplaceAll(form, svgNamespace, "")
		for _, rule := range privateRules() {
			if found := rule.pattern.FindString(form); found != "" {
				return newPrivateError(name, rule.what, found)
			}
		}
		if err := p.searchForListedTexts(name, form); err != nil {
			return err
		}
	}
	return nil
}

// searchForListedTexts searches for the texts and paths that p lists.
func (p Private) searchForListedTexts(name, form string) error {
	for _, path := range p.Paths {
		if len(path) > 1 && strings.Contains(form, path) {
			return newPrivateError(name, "a path of this host", path)
		}
	}
	squeezed := collapseSpaces(form)
	for _, text := range p.Texts {
		if text = collapseSpaces(text); len(text) >= minTextLength && strings.Contains(squeezed, text) {
			return newPrivateError(name, "text of a record", text)
		}
	}
	return nil
}

func newPrivateError(name, what, found string) error {
	return &PrivateError{name, what, authority.DigestOf([]byte(found)).String()[:8]}
}

// rawAndDecodedText returns a file's raw text and, for HTML and JSON, its decoded text.
func rawAndDecodedText(name string, content []byte) []string {
	all := []string{string(content)}
	switch {
	case strings.HasSuffix(name, ".html"):
		all = append(all, html.UnescapeString(htmlTag().ReplaceAllString(string(content), "\n")))
	case strings.HasSuffix(name, ".json"):
		all = append(all, strings.Join(jsonStrings(content), "\n"))
	}
	return all
}

var htmlTag = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`<[^>]*>`) })

// jsonStrings returns all strings of a JSON document, including its keys.
func jsonStrings(content []byte) (all []string) {
	dec := json.NewDecoder(bytes.NewReader(content))
	for {
		token, err := dec.Token()
		if err != nil {
			return all
		}
		if s, ok := token.(string); ok {
			all = append(all, s)
		}
	}
}

func collapseSpaces(text string) string { return strings.Join(strings.Fields(text), " ") }

// TextsOf returns the strings in a Goal's state that a person or an agent may have written: all that are not a
// plain word, in any field.
func TextsOf(projection authority.Canonical) []string {
	return slices.DeleteFunc(jsonStrings(projection), plainWord().MatchString)
}

// plainWord matches an id, a digest, a time or a code, which a bundle may contain.
var plainWord = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[A-Za-z0-9_.:+-]*$`) })
