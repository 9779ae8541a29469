// Package pgdial decides how a connection to PostgreSQL is made. It finds the primary among the hosts of a connection
// string, and keeps the driver from cancelling a commit.
package pgdial
