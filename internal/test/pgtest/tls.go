package pgtest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Certificate writes a self-signed certificate for 127.0.0.1 and its key, and returns their paths.
func Certificate(t testing.TB, name string) (certificate, key string) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign}
	public, errPublic := x509.CreateCertificate(rand.Reader, template, template, &private.PublicKey, private)
	secret, errSecret := x509.MarshalPKCS8PrivateKey(private)
	dir := t.TempDir()
	certificate, key = filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key")
	if err := errors.Join(errPublic, errSecret,
		os.WriteFile(certificate, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: public}), 0o600),
		os.WriteFile(key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}), 0o600)); err != nil {
		t.Fatal(err)
	}
	return certificate, key
}

// UseTLS restarts a server with a new certificate, and returns the certificate's path for clients to
// trust. If required is set, the server refuses TCP connections without TLS.
func (c *Cluster) UseTLS(t testing.TB, required bool) (certificate string) {
	t.Helper()
	certificate, key := Certificate(t, "server")
	for from, name := range map[string]string{certificate: "server.crt", key: "server.key"} {
		text, err := os.ReadFile(from)
		if err != nil {
			t.Fatal(err)
		}
		c.writeDataFile(t, name, string(text))
	}
	kind := "host"
	if required {
		kind = "hostssl"
	}
	c.writeDataFile(t, "pg_hba.conf", "local all all trust\nlocal replication all trust\n"+kind+" all all 127.0.0.1/32 scram-sha-256\n") //nolint:dupword // database and role
	c.Restart(t, "ssl = on")
	return certificate
}

// Restart restarts a server with settings such as "ssl = off".
func (c *Cluster) Restart(t testing.TB, settings ...string) {
	t.Helper()
	for _, setting := range settings {
		c.execute(t, "ALTER SYSTEM SET "+setting)
	}
	c.Stop()
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
}

func (c *Cluster) writeDataFile(t testing.TB, name, text string) {
	t.Helper()
	path := filepath.Join(c.dataDir(), name)
	if err := errors.Join(os.WriteFile(path, []byte(text), 0o600), c.chownToServer(path)); err != nil {
		t.Fatal(err)
	}
}
