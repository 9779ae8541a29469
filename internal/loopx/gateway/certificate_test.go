package gateway

import (
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/failure"
)

func TestCertificatesAsPeopleHaveThem(t *testing.T) {
	own, err := Certificate(t.TempDir(), "", "")
	other, err2 := Certificate(t.TempDir(), "", "")
	if err != nil || err2 != nil {
		t.Fatal(err, err2)
	}
	key, err := x509.MarshalPKCS8PrivateKey(own.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	block := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	chain := block("CERTIFICATE", own.Certificate[0])
	for name, c := range map[string]struct{ chain, key, refusal string }{
		"DER":             {string(own.Certificate[0]), string(key), ""},
		"byte order mark": {"\ufeff" + chain, "\ufeff" + block("PRIVATE KEY", key), ""},
		"encrypted key":   {chain, block("ENCRYPTED PRIVATE KEY", key), "openssl pkey"},
		"another key":     {block("CERTIFICATE", other.Certificate[0]), block("PRIVATE KEY", key), "not a certificate and its key"},
	} {
		dir := t.TempDir()
		for file, text := range map[string]string{"crt": c.chain, "key": c.key} {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		got, err := Certificate(dir, filepath.Join(dir, "crt"), filepath.Join(dir, "key"))
		if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error()+failure.AsRefusal(err).Remedy, c.refusal) || err == nil && publicKeyDigest(got.Leaf) != publicKeyDigest(own.Leaf) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
