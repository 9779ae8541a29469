// Package nokvstore reads and writes LoopX's NoKV store, one document per Goal.
//
// The package reaches NoKV through a child process, with which it exchanges one JSON object per line.
// That is usually LoopX's own helper with its pinned SDK. [Config] says how to start it. The server's
// settings go to the child's standard input, and never into arguments, messages or logs.
//
// The document holds the whole history, and each transaction publishes all of it again. A refused publish
// looks the same as one whose answer was lost, so every publish is confirmed by reading the document
// back.
//
// Revisions depend on the workbench's identity. A workbench that was restored, or removed and created
// again, is a different store, and a document missing from it does not mean that the Goal is new. A
// [Store] therefore accepts only the identity that it saw first.
package nokvstore
