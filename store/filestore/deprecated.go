package filestore

// Deprecated: Use Mode.
//
//go:fix inline
type (
	Access    = Mode
	Existence = Mode
)

// Deprecated: Use Create and ReadWrite.
//
//go:fix inline
const (
	MayCreate    = Create
	ExistingOnly = ReadWrite
)
