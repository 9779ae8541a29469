// Package archtest tests the project's architecture rules: which packages may import which, which may change
// files, and which may exit the process. The tables in policy_test.go list each rule with its reason.
//
// When one of these tests fails, the code usually needs to change, not the table.
package archtest
