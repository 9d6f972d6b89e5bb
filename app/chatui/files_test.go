package chatui_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	tea "charm.land/bubbletea/v2"

	"parley/app/chatui"
	"parley/client"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// storedFile is a file at the fake edge.
type storedFile struct {
	chat.File
	content string
}

// handleFiles adds the file routes. Transfers of a file named "slow" never finish.
func (e *edge) handleFiles(mux *http.ServeMux) {
	mux.HandleFunc("GET /api/v1/storage", e.answer(func(*http.Request) any { return chat.Storage{FileBytesMax: 100} }))
	mux.HandleFunc("POST /api/v1/files", e.answer(func(r *http.Request) any {
		content, _ := io.ReadAll(r.Body)
		return e.store(r.URL.Query().Get("name"), string(content))
	}))
	mux.HandleFunc("POST /api/v1/channels/{id}/messages", e.answer(func(r *http.Request) any {
		var p chat.PostRequest
		_ = json.NewDecoder(r.Body).Decode(&p)
		for _, id := range p.FileIDs {
			e.attach = append(e.attach, e.files[id].File)
		}
		return e.add(topology.ChannelID(r.PathValue("id")), "U1", p.Text, p.ThreadRoot, p.ClientMsgID)
	}))
	mux.HandleFunc("GET /api/v1/channels/{id}/files", e.answer(func(r *http.Request) any {
		var page chat.FilePage
		for _, m := range slices.Backward(e.messages[topology.ChannelID(r.PathValue("id"))]) {
			for _, f := range m.Files {
				page.Files = append(page.Files, chat.FileInfo{File: f, UserID: m.UserID, MessageID: m.MessageID})
			}
		}
		return page
	}))
	mux.HandleFunc("GET /api/v1/files/{id}/content", func(w http.ResponseWriter, r *http.Request) {
		var f storedFile
		if e.with(func() { f = e.files[topology.FileID(r.PathValue("id"))] }); f.Name != "slow" {
			fmt.Fprint(w, f.content)
			return
		}
		fmt.Fprint(w, f.content[:len(f.content)/2])
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
}

// store adds a file. The caller must hold mu.
func (e *edge) store(name, content string) chat.File {
	f := chat.File{ID: topology.FileID(fmt.Sprint("F", len(e.files)+1)), Name: name, Size: int64(len(content))}
	e.files[f.ID] = storedFile{f, content}
	return f
}

// share posts files as bob. The content of each is "data".
func (e *edge) share(names ...string) {
	e.with(func() {
		for _, name := range names {
			e.attach = append(e.attach, e.store(name, "data"))
		}
		e.add("C1", "U2", "", nil, "")
	})
}

func writeFiles(t *testing.T, dir string, names ...string) {
	t.Helper()
	for _, name := range names {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(name), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func listDir(t *testing.T, dir string) (names []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

func TestScreen_UploadsPathsAsTyped(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	writeFiles(t, home, "my plan.pdf", "ann's.txt", "a -- b.txt", "1.png", "2.png")
	e := newEdge(t)
	s := sit(t, 200, 20, e)
	for arg, want := range map[string]string{
		`~/my plan.pdf`:                      "my plan.pdf|",
		home + `/my\ plan.pdf `:              "my plan.pdf|",
		`'` + home + `/my plan.pdf' -- look`: "my plan.pdf|look",
		`"~/my plan.pdf" ~/ann's.txt`:        "my plan.pdf,ann's.txt|",
		`'~/ann'\''s.txt' -- it's -- here`:   "ann's.txt|it's -- here",
		"file://" + home + "/my%20plan.pdf":  "my plan.pdf|",
		`~/a -- b.txt`:                       "a -- b.txt|",
		`~/*.png --`:                         "1.png,2.png|",
	} {
		var got []chat.Message
		e.with(func() { e.messages["C1"] = nil })
		s.enters("/upload " + arg)
		s.until("the post of "+arg, func(screen string) bool {
			e.with(func() { got = e.messages["C1"] })
			return len(got) > 0 && !strings.Contains(screen, "/cancel")
		})
		var names []string
		for _, f := range got[0].Files {
			names = append(names, f.Name)
		}
		if got := strings.Join(names, ",") + "|" + got[0].Text; got != want {
			t.Errorf("/upload %s posted %q, want %q", arg, got, want)
		}
	}
}

func TestScreen_CompletesPaths(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	if err := os.Mkdir(filepath.Join(home, "my docs"), 0o700); err != nil {
		t.Fatal(err)
	}
	writeFiles(t, home, "my docs/ann's plan.pdf", "my docs/.hidden")
	s := sit(t, 100, 20, newEdge(t))
	s.types("/upload ~/m")
	s.press(tea.KeyPressMsg{Code: tea.KeyTab}, tea.KeyPressMsg{Code: tea.KeyTab})
	s.sees(`> /upload ~/my\ docs/ann\'s\ plan.pdf`)
	s.press(enter)
	s.sees("[file] ann's plan.pdf")
}

func TestScreen_FailedUploadKeepsTheDraft(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	long := strings.Repeat("x", 101)
	writeFiles(t, dir, "a", long)
	e := newEdge(t)
	s := sit(t, 200, 20, e)
	for arg, want := range map[string]string{
		"nothing -- hello": "cannot upload nothing: no such file", "a hello": "put -- before it", ".": "not a file", long: "limited to 100 B",
		strings.Repeat("a ", 10) + "a": "a message can have 10",
	} {
		s.enters("/upload " + arg)
		s.sees(want, "> /upload "+arg)
		s.press(ctrlU)
	}
	s.update(tea.PasteMsg{Content: "'" + filepath.Join(dir, "a") + "' "})
	s.sees("put /upload before")
	e.with(func() {
		if len(e.files) > 0 {
			t.Errorf("uploaded %v", e.files)
		}
	})
}

func TestScreen_DownloadsStayInTheirDirectory(t *testing.T) {
	parent := t.TempDir()
	dir := filepath.Join(parent, "my files")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	writeFiles(t, dir, "plan.tar.gz")
	if err := os.Symlink(filepath.Join(parent, "target"), filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}
	e := newEdge(t)
	e.share("../up", "..", ".profile", "plan.tar.gz", "link", "a\x1b]0;x\a\nb\u202e", strings.Repeat("é", 125)+".txt", "-rf")
	e.share("later")
	s := sit(t, 300, 40, e)
	s.sees("[file] plan.tar.gz (4 B)", "[file] a�]0;x� b (4 B)", "later")
	s.press(up, up)
	s.enters("/download '" + dir + "'")
	s.sees("_-rf (4 B)")
	want := []string{"_", "_-rf", "_.._up", "_.profile", "a_]0;x__b_", "link", "link (2)", "plan (2).tar.gz", "plan.tar.gz", strings.Repeat("é", 113) + ".txt"}
	if got := listDir(t, dir); !slices.Equal(got, want) || len(listDir(t, parent)) != 1 {
		t.Errorf("saved %q, want %q", got, want)
	}
	if old, err := os.ReadFile(filepath.Join(dir, "plan.tar.gz")); err != nil || string(old) != "plan.tar.gz" {
		t.Errorf("the existing file has %q, %v", old, err)
	}
}

func TestScreen_CancelsADownload(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	e := newEdge(t)
	e.share("slow")
	s := sit(t, 100, 20, e)
	s.enters("/download slow")
	s.sees("50% of 4 B, downloading slow")
	s.enters("still chatting")
	s.sees("ann still chatting")
	s.enters("/cancel")
	s.sees("the download was canceled")
	if got := listDir(t, dir); len(got) > 0 {
		t.Errorf("left %q", got)
	}
}

func TestScreen_DropsExpiredMessages(t *testing.T) {
	e := newEdge(t)
	e.share("old.txt")
	root := e.say("C1", "old root")
	e.with(func() { e.now = 100 })
	e.reply("C1", root, "young reply")
	e.say("C1", "young message")
	s := sit(t, 100, 20, e)
	s.sees("old.txt", "old root", "young message")
	e.with(func() {
		e.rev["C1"]++
		e.send(chat.MessagesExpiredEvent{Type: chat.TypeMessagesExpired, ChannelID: "C1", Rev: e.rev["C1"], BeforeTS: 100})
	})
	s.misses("old")
	s.sees("This message was deleted", "[1 reply]", "young message")
	s.press(ctrlN, ctrlN) // the fake edge still returns the old messages, like a page that the event overtook
	s.until("the reloaded channel", func(screen string) bool { return strings.Contains(screen, "young message") })
	s.misses("old")
}

func TestPlain_TransfersFiles(t *testing.T) {
	t.Parallel()
	from, to := t.TempDir(), t.TempDir()
	writeFiles(t, from, "Q3 plan.pdf")
	var out bytes.Buffer
	typed := fmt.Sprintf("/upload %s/nothing\n/upload %[1]s/Q3 plan.pdf -- look\n/files\n/download\n/download q3 plan.pdf\n", from)
	err := chatui.Plain(t.Context(), chatui.Config{Clients: []*client.Client{newEdge(t).client()}, DownloadDir: to}, strings.NewReader(typed), &out)
	if err == nil || !strings.Contains(err.Error(), "no such file") {
		t.Errorf("a failed upload ended the session with %v", err)
	}
	for _, want := range []string{"ann: look\n      | [file] Q3 plan.pdf (11 B) F1\n", "ann: [file] Q3 plan.pdf (11 B) F1\n", "* saved " + to + "/Q3 plan.pdf (11 B)"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is not in\n%s", want, out.String())
		}
	}
	if got, err := os.ReadFile(filepath.Join(to, "Q3 plan (2).pdf")); err != nil || string(got) != "Q3 plan.pdf" {
		t.Errorf("downloaded %q, %v", got, err)
	}
}

func TestPlain_NoTransfers(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	cfg := chatui.Config{Clients: []*client.Client{newEdge(t).client()}, NoTransfers: true}
	if err := chatui.Plain(t.Context(), cfg, strings.NewReader("/upload x\n"), &out); err != nil || !strings.Contains(out.String(), "/upload is disabled") {
		t.Errorf("got %v and\n%s", err, out.String())
	}
}
