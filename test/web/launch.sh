#!/usr/bin/env bash
# Runs $CHROMIUM without the address bar's popups, which cost about 1 s of CPU time for each browser context.
# It extends Playwright's --disable-features flag, because a second flag would replace that list.
exec "$CHROMIUM" "${@/#--disable-features=/--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,}"
