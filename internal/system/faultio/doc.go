// Package faultio wraps every change that this program makes to durable state (files, directories and database
// COMMITs), so that tests can inject faults.
//
// In an ordinary build, no faults are injected and each function performs the call that it is named after. With
// the build tag faultinject, the functions number these calls, called effects, from 1, and follow the environment
// variables below. A test can then make each step of an operation fail by its number, and check that the
// invariants still hold:
//
//	LM_FAULT=kill:N          SIGKILL to itself just before effect N
//	LM_FAULT=kill-after:N    SIGKILL to itself just after effect N
//	LM_FAULT=torn:N          write the first half of effect N's bytes, then SIGKILL;
//	                         kill:N when effect N is no write
//	LM_FAULT=error:N:ERRNO   effect N is not performed and fails with EIO, ENOSPC, EACCES or ENOSYS
//	LM_FAULT=lost:N:ERRNO    effect N is performed and then fails all the same
//	LM_FAULT_OP=OP[,OP...]   count only these effects; the others are not traced either
//	LM_FAULT_MATCH=TEXT      likewise, count only effects whose path contains TEXT
//	LM_FAULT_TRACE=FILE      append "N OP LABEL" for each counted effect before it happens
//	LM_FAULT_ROOT=DIR        labels are relative to DIR; process ids, UUIDs and runs of
//	                         16 or more hexadecimal digits are written as *
//	LM_PAUSE=N:FILE          create FILE.reached and wait before effect N until FILE exists
//	LM_SLOW_FLUSH=100ms      delay each counted sync, syncdir and commit; FlushTime includes it
//	LM_TEST_FSTYPE=0x6969    the type of file system that Network sees
//
// The operations are create, truncate, write, sync, rename, remove, mkdir,
// syncdir, link, chmod and commit. Reading, opening what exists and closing
// change nothing and are not counted.
package faultio
