// Package view formats results and errors: as tables for people, and as "facts", the values that
// --output json prints for programs. It opens no file or store and makes no decision; the caller
// passes in all that it shows.
package view
