package filestore

// Deprecated: Use Mode.
type (
	Access    = Mode
	Existence = Mode
)

// Deprecated: Use Create and ReadWrite.
const (
	MayCreate    = Create
	ExistingOnly = ReadWrite
)
