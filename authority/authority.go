package authority

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Kind is a type of store. Its values are the provider names in LoopX's selector.
type Kind string

// The kinds of store that can be the authority of a Goal. KindLegacy is the Markdown files.
const (
	KindLegacy     Kind = "legacy"
	KindFile       Kind = "file"
	KindSQLite     Kind = "sqlite"
	KindPostgreSQL Kind = "postgresql"
	// KindNoKV can hold a Goal's history, but LoopX's selector cannot name it yet.
	KindNoKV Kind = "nokv"
)

// Called returns the name of this kind of store for messages, in the form used in mid-sentence.
func (k Kind) Called() string {
	names := map[Kind]string{KindLegacy: "the Markdown files", KindFile: "the journal", KindSQLite: "SQLite", KindPostgreSQL: "PostgreSQL", KindNoKV: "NoKV"}
	if name, known := names[k]; known {
		return name
	}
	return string(k)
}

// Format names the physical format a store was found in.
type Format string

// The physical formats this tool reads. LoopX numbers them per provider.
const (
	FormatFileV0   Format = "file-v0"
	FormatFileV1   Format = "file-v1"
	FormatSQLiteV2 Format = "sqlite-v2"
	FormatNoKV     Format = "nokv-v0"
	// FormatLegacy is the Markdown files, read as a history of one transaction.
	FormatLegacy Format = "legacy-files"
)

// Identity is the unique id of one store: its kind, a colon and 32 lower-case hexadecimal digits. A NoKV identity
// also has the workbench name and a colon before the digits.
type Identity string

// Valid reports whether the identity belongs to a store of that kind and is well formed.
func (id Identity) Valid(kind Kind) bool {
	digits, found := strings.CutPrefix(string(id), string(kind)+":")
	if at := strings.LastIndexByte(digits, ':'); kind == KindNoKV {
		found, digits = found && at > 0, digits[at+1:]
	}
	return found && len(digits) == 32 && isLowerHex(digits)
}

// Revision is a provider revision: an opaque token of one store. Tokens of two
// stores are never compared. The empty revision stands for "no transaction yet".
type Revision string

// Cursor is the number of a transaction in its history, counted from 1. Zero means "before the first", which LoopX
// writes as null.
type Cursor uint64

// String returns the cursor in decimal, as LoopX writes it. The zero cursor is "0".
func (c Cursor) String() string { return strconv.FormatUint(uint64(c), 10) }

// Errors of ParseCursor.
var (
	// ErrCursorInvalid: the text is not a positive decimal without leading zero.
	ErrCursorInvalid = errors.New("provider cursor is invalid")
	// ErrCursorRange: well formed, but beyond what any history here can reach
	// (LoopX's cursors are unbounded, ours end at 2^64-1).
	ErrCursorRange = errors.New("provider cursor is beyond 2^64-1")
)

// ParseCursor parses a cursor in LoopX's syntax: ^[1-9][0-9]*$.
func ParseCursor(text string) (Cursor, error) {
	if text == "" || text[0] == '0' || strings.Trim(text, "0123456789") != "" {
		return 0, fmt.Errorf("%w: %q", ErrCursorInvalid, text)
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%w: %s", ErrCursorRange, text)
	}
	return Cursor(n), nil
}

// Canonical is JSON text in LoopX's canonical form. Its bytes must not be modified.
type Canonical []byte

// Digest is a SHA-256.
type Digest [sha256.Size]byte

// DigestOf hashes text.
func DigestOf(text []byte) Digest { return sha256.Sum256(text) }

// String returns 64 lower-case hexadecimal digits.
func (d Digest) String() string { return hex.EncodeToString(d[:]) }

// IsZero reports whether the digest was never set.
func (d Digest) IsZero() bool { return d == Digest{} }

// MarshalText returns the hexadecimal form.
func (d Digest) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

// UnmarshalText reads exactly 64 lower-case hexadecimal digits.
func (d *Digest) UnmarshalText(text []byte) error {
	parsed, err := ParseDigest(string(text))
	*d = parsed
	return err
}

// ParseDigest reads exactly 64 lower-case hexadecimal digits.
func ParseDigest(text string) (Digest, error) {
	var d Digest
	if len(text) != 2*sha256.Size || !isLowerHex(text) {
		return d, fmt.Errorf("digest is not %d lower-case hexadecimal digits", 2*sha256.Size)
	}
	_, err := hex.Decode(d[:], []byte(text))
	return d, err
}

// Transaction is one commit of a history. OperationID may contain lone surrogates, which are kept in their
// three-byte (WTF-8) form.
type Transaction struct {
	Cursor      Cursor
	Revision    Revision
	OperationID string
	Events      Canonical // a list of objects
	Projection  Canonical // an object: the whole state after this commit
	Receipts    Canonical // a list of objects
}

// Head is the newest state of a history.
type Head struct {
	Cursor     Cursor
	Revision   Revision
	Projection Canonical
}

// Receipt is the stored result of an operation. It stays the same for the life of the Goal.
type Receipt struct {
	Cursor   Cursor
	Revision Revision
	Receipts Canonical
}

// Page is a range of consecutive transactions. Next is the cursor of the last one, or the requested cursor if the
// page is empty.
type Page struct {
	Transactions []Transaction
	Next         Cursor
	HasMore      bool
}

// CommitRequest asks a store to append one transaction. Expected is the revision of the head that the caller read,
// empty for the first commit. The JSON values need not be canonical; the store converts them.
type CommitRequest struct {
	Expected    Revision
	OperationID string
	Events      []byte
	Projection  []byte
	Receipts    []byte
}

// Applied is the cursor and the revision of a commit.
type Applied struct {
	Cursor   Cursor
	Revision Revision
}

// GoalHash returns the hexadecimal SHA-256 of a Goal id, which LoopX uses in file names. A lone surrogate is
// hashed as U+FFFD, because LoopX hashes UTF-8.
func GoalHash(goal string) string {
	sum := sha256.Sum256([]byte(replaceSurrogates(goal)))
	return hex.EncodeToString(sum[:])
}

// GoalHash16 is the first 16 digits of GoalHash, which most of LoopX's file names use.
func GoalHash16(goal string) string { return GoalHash(goal)[:16] }

func replaceSurrogates(text string) string {
	if utf8.ValidString(text) {
		return text
	}
	var b strings.Builder
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		if r == utf8.RuneError && size == 1 && isSurrogate(text) {
			size = 3
		}
		b.WriteRune(r)
		text = text[size:]
	}
	return b.String()
}

// isSurrogate reports whether text starts with the three-byte form of a lone surrogate.
func isSurrogate(text string) bool {
	return len(text) >= 3 && text[0] == 0xED && text[1] >= 0xA0 && text[1] <= 0xBF && text[2]&0xC0 == 0x80
}

func isLowerHex(text string) bool { return strings.Trim(text, "0123456789abcdef") == "" }
