package driver

import "context"

// Locator is a server that says which database of which cluster a connection reaches. A restored dump is elsewhere
// than its original. A physical copy is not, but differs in primary, which is empty on a standby.
type Locator interface {
	Locate(context.Context) (place, primary string, err error)
}

// The checks of pg doctor that have advice of their own.
const (
	OriginalCheck       = "original_database" // a copied database fails it
	FunctionOwnersCheck = "function_owners"   // a note that the functions were not handed over with the tables
	TableOwnersCheck    = "table_owners"      // it fails if a table was given to another role
)
