package nokvstore

import (
	"cmp"
	"encoding/json"
	"net/url"
	"slices"
	"strings"
)

// minSecretLength is the length of the shortest secret that is masked in the child's output. A shorter
// one would match many ordinary words, and protects nothing.
const minSecretLength = 4

// newSecretMasker returns a replacer that masks the keys, tokens and passwords of a client's configuration.
func newSecretMasker(config []byte) *strings.Replacer {
	secrets := findSecrets("", config)
	// Longest first: masking a secret that is a prefix of another would leave the rest of that one visible.
	slices.SortFunc(secrets, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	var pairs []string
	for _, secret := range secrets {
		if len(secret) >= minSecretLength {
			pairs = append(pairs, secret, "(a key)")
		}
	}
	return strings.NewReplacer(pairs...)
}

// findSecrets returns the secrets in the value of the named JSON member, both plain and URL-encoded.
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
