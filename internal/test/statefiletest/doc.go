// Package statefiletest tests, through the public API, how migrations and rollbacks treat a Goal's state file and the
// files around it, as people and formatters leave them. It contains only tests.
package statefiletest
