// Package storeops implements the steps of a migration for each kind of store. Package cutover orders the steps, and
// goes by a store's [StoreTraits] instead of its kind.
//
// It also decides whether a store has every commit that this host has seen, and so whether an agent may commit
// (lastseen.go).
//
// Start with two types. An [Endpoint] is the source or the target. It can be copied into, fenced, installed at its
// default location, retired and quarantined. A [Goal] locates, opens, verifies and compares its stores through
// [Drivers]. Functions named ...Holds return what blocks a command.
//
// A row is one commit. A store is pinned when the manifest records its last commit and the digest of its history (a
// manifest.Binding), against which later steps check it. The saved copy is the file in which a freeze preserves the
// Markdown files. A workbench is a namespace of NoKV, which can take a copy for a comparison, but not a migration.
package storeops
