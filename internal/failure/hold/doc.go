// Package hold describes why a command cannot run, without opening a store or changing anything. A [Hold] is one named
// condition that blocks a command.
//
// A hold's detail is part of the plan digest: rewording it invalidates plans that an earlier release previewed.
package hold
