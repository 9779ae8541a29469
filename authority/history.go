package authority

// History is an open store whose history can be verified and read as a snapshot.
type History interface {
	Store
	Auditor
	Viewer
}
