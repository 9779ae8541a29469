package gateway

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

const (
	selfSignedName           = "private/self-signed.pem" // key and certificate
	publishedCertificateName = "certificate.pem"         // the service's latest certificate; invitations pin its key
)

func certificatePath(root, name string) string {
	return filepath.Join(root, "loopx-migrate-service", name)
}

// publicKeyDigest returns the digest of the certificate's public key, so that a certificate can be renewed without
// new invitations.
func publicKeyDigest(c *x509.Certificate) authority.Digest {
	return authority.DigestOf(c.RawSubjectPublicKeyInfo)
}

func certificateError(err error) error {
	return failure.Refuse(failure.KindRefused, "service_file_unusable", "cannot use the service's certificate or key: %s", err).
		WithRemedy("check that file's path and permissions; --tls-cert and --tls-key name your own")
}

// Certificate loads a certificate and its key from PEM files. If certFile is empty, it returns the runtime root's
// self-signed certificate, which it creates on first use.
func Certificate(root, certFile, keyFile string) (tls.Certificate, error) {
	if certFile == "" {
		certFile = certificatePath(root, selfSignedName)
		keyFile = certFile
		if err := ensureSelfSigned(certFile); err != nil {
			return tls.Certificate{}, certificateError(err)
		}
	}
	chain, err := readPEM(certFile, "CERTIFICATE")
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := readPEM(keyFile, "PRIVATE KEY")
	if err != nil {
		return tls.Certificate{}, err
	}
	if bytes.Contains(key, []byte("BEGIN ENCRYPTED")) || bytes.Contains(key, []byte("4,ENCRYPTED")) {
		return tls.Certificate{}, failure.Refuse(failure.KindRefused, "service_file_unusable",
			"the key in %s is encrypted, and the service cannot ask for a passphrase", keyFile).
			WithRemedy("decrypt it with openssl pkey -in FILE -out NEW")
	}
	pair, err := tls.X509KeyPair(chain, key)
	switch {
	case err == nil:
		return pair, nil
	case certFile == certificatePath(root, selfSignedName):
		return pair, certificateError(err)
	}
	return pair, failure.Refuse(failure.KindRefused, "service_file_unusable", "--tls-cert and --tls-key are not a certificate and its key (%s)", err).
		WithRemedy("give the certificate's PEM file as --tls-cert, and its key as --tls-key")
}

// readPEM reads a file in PEM form, with or without a byte order mark. A file in DER form becomes a block of the
// given type.
func readPEM(path, blockType string) ([]byte, error) {
	text, err := system.ReadFile(path)
	if err != nil {
		return nil, certificateError(err)
	}
	if !bytes.Contains(text, []byte("-----BEGIN ")) {
		return pem.EncodeToMemory(&pem.Block{Type: blockType, Bytes: text}), nil
	}
	return bytes.TrimPrefix(text, []byte("\ufeff")), nil
}

// ensureSelfSigned creates a self-signed certificate unless the file exists. Hosts check only the key, so the
// certificate never expires.
func ensureSelfSigned(path string) error {
	if _, err := system.ReadFile(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "loopx-migrate"}, NotBefore: time.Now().Add(-time.Hour),
		NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC), // RFC 5280's "no expiration date"
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}
	signed, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	if err := ensureSecretDir(filepath.Dir(path)); err != nil {
		return err
	}
	err = atomicfile.Create(path, 0o600, append(certificatePEM(signed), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...))
	if errors.Is(err, fs.ErrExist) {
		return nil // a concurrent gateway or invite command created it
	}
	return err
}

func certificatePEM(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// Pin returns the digest of the public key of the runtime root's service. Before the service's first start, that is
// the key of the self-signed certificate.
func Pin(root string) (authority.Digest, error) {
	pin, err := publishedKeyDigest(root)
	if !errors.Is(err, fs.ErrNotExist) {
		return pin, err
	}
	own, err := Certificate(root, "", "")
	if err != nil {
		return authority.Digest{}, err
	}
	return publicKeyDigest(own.Leaf), nil
}

// publishedKeyDigest returns the key digest of the certificate that the service presented last. It fails with
// fs.ErrNotExist before the service's first start.
func publishedKeyDigest(root string) (authority.Digest, error) {
	text, err := system.ReadFile(certificatePath(root, publishedCertificateName))
	if errors.Is(err, fs.ErrNotExist) {
		return authority.Digest{}, err
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return authority.Digest{}, certificateError(errors.Join(errors.New(publishedCertificateName+" holds no certificate; restart the gateway"), err))
	}
	published, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return authority.Digest{}, certificateError(err)
	}
	return publicKeyDigest(published), nil
}
