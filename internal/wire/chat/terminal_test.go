package chat_test

import (
	"strconv"
	"strings"
	"testing"

	"parley/internal/wire/chat"
)

func TestTerminalCode_DetectsTypingErrors(t *testing.T) {
	for i := range 20 {
		code := chat.TerminalCode(strconv.Itoa(i))
		plain := strings.ReplaceAll(code, "-", "")
		for _, typed := range []string{code, plain, " " + strings.ToLower(strings.ReplaceAll(code, "-", " ")) + "\n"} {
			if got, err := (chat.TerminalApproval{Code: typed}).Parse(); err != nil || got != code {
				t.Fatalf("Parse(%q) = %q, %v; want %s", typed, got, err, code)
			}
		}
		mistyped := []string{plain[1:], plain + "A"}
		for at := range len(plain) {
			for _, c := range "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ" {
				mistyped = append(mistyped, plain[:at]+string(c)+plain[at+1:])
			}
			if at > 0 {
				mistyped = append(mistyped, plain[:at-1]+plain[at:at+1]+plain[at-1:at]+plain[at+1:])
			}
		}
		for _, typed := range mistyped {
			if _, err := (chat.TerminalApproval{Code: typed}).Parse(); err == nil && typed != plain {
				t.Errorf("%s was accepted for %s", typed, plain)
			}
		}
	}
}

func FuzzTerminalApproval(f *testing.F) {
	f.Add(chat.TerminalCode("secret"))
	f.Add("ÄÄÄÄ-ÄÄ")
	f.Fuzz(func(t *testing.T, typed string) {
		code, err := chat.TerminalApproval{Code: typed}.Parse()
		if err != nil {
			return
		}
		if again, err := (chat.TerminalApproval{Code: code}).Parse(); err != nil || again != code {
			t.Errorf("%q gives %q, which gives %q, %v", typed, code, again, err)
		}
	})
}
