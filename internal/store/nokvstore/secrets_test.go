package nokvstore

import "testing"

func TestConcealing(t *testing.T) {
	conceal := newSecretMasker([]byte(`{"routing":{"endpoints":["http://loopx:pass%2Fword@127.0.0.1:2379"]},
		"object_store":{"access_key_id":"hush","secret_access_key":"hush/hush","session_token":"x","bucket":"loopx"}}`))
	for said, want := range map[string]string{
		"signed with hush/hush":               "signed with (a key)",
		"signed with hush%2Fhush as hush":     "signed with (a key) as (a key)",
		"http://loopx:pass%2Fword@127.0.0.1":  "http://loopx:(a key)@127.0.0.1",
		"loopx and pass/word were refused":    "loopx and (a key) were refused",
		"no extra bucket loopx was mentioned": "no extra bucket loopx was mentioned",
	} {
		if got := conceal.Replace(said); got != want {
			t.Errorf("%s: %s, want %s", said, got, want)
		}
	}
}
