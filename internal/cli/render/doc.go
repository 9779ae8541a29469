// Package render words plans, results, errors and the states of Goals as tables, and as "facts", the values that
// --output json prints. It changes no file or store and makes no decision. None of its text is stored or enters a
// digest, so all of it may change.
package render
