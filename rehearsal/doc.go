// Package rehearsal runs a trial migration on disposable copies of a Goal. It promotes each copy to another
// kind of store, runs a workload, rolls back, and reports whether all copies agree.
//
// The source is only read. It is copied once, and the copy's store is verified byte for byte. The source is also
// hashed before and after the rehearsal; only agents' work may have changed it. [Guard] refuses
// any location for a copy that is the source, or other production data, under another name. Each arm then
// gets its own copy of the first copy:
//
//   - The control has the source's kind of store. It runs the workload and is never migrated.
//   - A migrated arm goes through the real engine: a cutover, the same workload on the
//     target, and a rollback.
//
// A [Workload] has the same operations for every arm, and each arm decides their results from its own head.
// Stores are compared exactly, and Markdown files except for what they cannot hold. The result is a [Report].
//
// [Run] takes the engine of a Goal that the root package has opened. Goal.Rehearse there is the short form.
package rehearsal
