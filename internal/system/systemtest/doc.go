// Package systemtest makes the Linux kernel answer a test as a less capable file system does.
package systemtest
