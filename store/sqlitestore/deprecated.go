package sqlitestore

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Deprecated: Use the names of package authority.
//
//go:fix inline
const (
	ReasonFenceHeld = authority.ReasonFenceHeld
	ReasonFenceID   = authority.ReasonFenceID
)

// Deprecated: Use ReadWrite, which creates no database either.
//
//go:fix inline
const ExistingOnly = ReadWrite

// MintIdentity makes a new identity from 128 random bits.
//
// Deprecated: Use side.MintIdentity.
func MintIdentity() (authority.Identity, error) {
	var bits [16]byte
	if _, err := rand.Read(bits[:]); err != nil {
		return "", fmt.Errorf("mint a store identity: %w", err)
	}
	return authority.Identity("sqlite:" + hex.EncodeToString(bits[:])), nil
}
