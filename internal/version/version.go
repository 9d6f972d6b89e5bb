// Package version holds Parley's version number.
package version

// Number is the version of the program, its packages, the Helm chart and the Terraform provider.
// deploy/package.sh reads it from this file, and test/docs checks the files that repeat it.
const Number = "0.4.0"
