package chat_test

import (
	"testing"

	"parley/internal/wire/chat"
)

func TestNames_RefuseInvisibleCharacters(t *testing.T) {
	const scotland = "\U0001f3f4\U000e0067\U000e0062\U000e0073\U000e0063\U000e0074\U000e007f"
	for name, cleaned := range map[string]string{
		"general\u200b": "general", "\u3164": "", "ann\u3164": "ann", "rtl\u202egnp": "rtlgnp", "a\x1bb\nc": "abc",
		"gen\u200deral": "general", "café\ufe0f": "café", "ann\U000e0067": "ann", "日本\u200d": "日本", "\u2800": "",
		// These need their invisible characters.
		"می\u200cخواهم": "می\u200cخواهم", "❤\ufe0f\u200d🔥": "❤\ufe0f\u200d🔥", "1\ufe0f\u20e3": "1\ufe0f\u20e3", scotland: scotland,
	} {
		if got := chat.CleanName(name); got != cleaned {
			t.Errorf("CleanName(%+q) = %+q, want %+q", name, got, cleaned)
		}
		for what, err := range map[string]error{
			"channel name": chat.CheckChannelName(name),
			"user name":    chat.NewUser{Name: name}.Check(),
			"display name": chat.NewUser{Name: "ann", DisplayName: name}.Check(),
		} {
			if (err == nil) != (name == cleaned) {
				t.Errorf("%s %+q: %v", what, name, err)
			}
		}
	}
	if chat.CheckChannelName("general\u00a0") == nil || (chat.NewUser{Name: "ann", DisplayName: "山田\u3000太郎"}).Check() != nil {
		t.Error("a space must be refused in a channel name, and allowed in a display name")
	}
}
