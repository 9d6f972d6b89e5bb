package chat

import (
	"crypto/sha256"
	"strings"
	"time"

	"parley/internal/problem"
)

// A terminal signs in as follows:
//
//  1. It generates a secret and shows its TerminalCode.
//  2. A signed-in user enters the code at TerminalPath, which calls PUT /api/v1/terminal_login.
//  3. The terminal polls POST /api/v1/auth/{workspace}/terminal with its secret until it gets a
//     sign-in link.
//
// The server stores nothing before step 2, so anonymous callers cannot fill the database.
const (
	// TerminalPath is the web page on which a user confirms a terminal's code.
	TerminalPath = "/terminal"
	// TerminalLife is how long a terminal has to sign in after its code is confirmed.
	TerminalLife = 2 * time.Minute
	// TerminalSecretMin is the minimum length of a terminal's secret.
	TerminalSecretMin = 26

	// codeAlphabet omits characters that look alike. Its length is prime, so the check character
	// detects every single wrong character and every swap of two.
	codeAlphabet = "23456789ABCDEFGHJKMNPQRSTUVWXYZ"
	codeLength   = 12
)

// TerminalApproval is the body of PUT /api/v1/terminal_login.
type TerminalApproval struct {
	Code string `json:"code" doc:"code shown by parley login; case, spaces and hyphens are ignored"`
}

// TerminalRequest is the body of POST /api/v1/auth/{workspace}/terminal.
type TerminalRequest struct {
	Secret string `json:"secret" doc:"random string of at least 26 characters from which the code is derived"`
}

// TerminalResponse is the response to POST /api/v1/auth/{workspace}/terminal.
type TerminalResponse struct {
	Link string `json:"link,omitempty" doc:"sign-in link; absent until a user has confirmed the code"`
}

// TerminalCode returns the code for a terminal's secret, such as "7KQM-X2PD-9HTA": 54 bits of the
// secret's hash and a check character.
func TerminalCode(secret string) string {
	sum := sha256.Sum256([]byte("terminal " + secret))
	code := make([]byte, codeLength-1)
	for i := range code {
		code[i] = codeAlphabet[int(sum[i])%len(codeAlphabet)]
	}
	return formatCode(string(code))
}

// formatCode appends the check character to the data characters of a code, and groups them.
func formatCode(data string) string {
	sum := 0
	for i := range len(data) {
		sum += (i + 1) * strings.IndexByte(codeAlphabet, data[i])
	}
	return data[:4] + "-" + data[4:8] + "-" + data[8:] + string(codeAlphabet[sum%len(codeAlphabet)])
}

// Parse returns the code in the form that TerminalCode returns, or an error if it is mistyped.
func (a TerminalApproval) Parse() (string, error) {
	plain := strings.ToUpper(strings.Join(strings.Fields(strings.ReplaceAll(a.Code, "-", " ")), ""))
	if len(plain) == codeLength && strings.Trim(plain, codeAlphabet) == "" {
		if code := formatCode(plain[:codeLength-1]); strings.HasSuffix(code, plain[codeLength-1:]) {
			return code, nil
		}
	}
	return "", problem.Field("code", "is mistyped; enter the 12 characters that your terminal shows")
}
