package nokvstore

import (
	"cmp"
	"encoding/json"
	"net/url"
	"slices"
	"strings"
)

// minSecretLength is the length from which on a key is looked for in what the child says. A shorter one would
// be found in every other word, and keeps nothing safe.
const minSecretLength = 4

// newSecretMasker takes the keys, tokens and passwords of a client's configuration out of a text.
func newSecretMasker(config []byte) *strings.Replacer {
	secrets := findSecrets("", config)
	// The longest first: one that another begins with would leave the rest of that one.
	slices.SortFunc(secrets, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	var pairs []string
	for _, secret := range secrets {
		if len(secret) >= minSecretLength {
			pairs = append(pairs, secret, "(a key)")
		}
	}
	return strings.NewReplacer(pairs...)
}

// findSecrets are those of the value of a member, also as they would stand in a URL.
func findSecrets(name string, value json.RawMessage) (secrets []string) {
	var members map[string]json.RawMessage
	if json.Unmarshal(value, &members) == nil {
		for name, inner := range members {
			secrets = append(secrets, findSecrets(name, inner)...)
		}
		return secrets
	}
	var list []json.RawMessage
	if json.Unmarshal(value, &list) == nil {
		for _, inner := range list {
			secrets = append(secrets, findSecrets(name, inner)...)
		}
		return secrets
	}
	var text string
	if json.Unmarshal(value, &text) != nil {
		return nil
	}
	for _, part := range []string{"secret", "token", "access_key", "password"} {
		if strings.Contains(name, part) {
			return []string{text, url.QueryEscape(text)}
		}
	}
	if at, err := url.Parse(text); err == nil && at.User != nil {
		password, _ := at.User.Password()
		_, spelled, _ := strings.Cut(at.User.String(), ":")
		return []string{password, spelled}
	}
	return nil
}
