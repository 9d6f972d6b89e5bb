// Package operations tests the procedures of the operator manual. Each test runs the commands of a
// page against real processes while users post, and then checks that no message was lost. Run them
// with `make test-operations`. PARLEY_BIN selects another binary, such as the installed one.
package operations
