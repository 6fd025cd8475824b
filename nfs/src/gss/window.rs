//! The sequence numbers that a context has seen (RFC 2203, 5.3.3.1).

/// One user's calls overtake each other on up to 16 connections, so the window is wide.
pub(super) const WIDTH: u32 = 4096;

#[derive(Debug)]
pub(super) struct Window {
    highest: u32,
    /// A ring with one bit for each number up to the highest.
    seen: [u64; WIDTH as usize / 64],
}

impl Window {
    pub(super) fn new() -> Window {
        Window { highest: 0, seen: [0; _] }
    }

    /// Notes a number. False if the number has come before, or is too old to tell.
    pub(super) fn admit(&mut self, number: u32) -> bool {
        for passed in (self.highest..number).take(WIDTH as usize) {
            self.replace(passed + 1, false);
        }
        self.highest = self.highest.max(number);
        self.highest - number < WIDTH && !self.replace(number, true)
    }

    fn replace(&mut self, number: u32, is_seen: bool) -> bool {
        let (word, bit) = (&mut self.seen[(number % WIDTH / 64) as usize], 1 << (number % 64));
        let was_seen = *word & bit != 0;
        *word = if is_seen { *word | bit } else { *word & !bit };
        was_seen
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_number_in_the_window_passes_once() {
        let mut window = Window::new();
        assert_eq!([0, 0, 5, 3, 5, 3].map(|number| window.admit(number)), [true, false, true, true, false, false]);
        assert_eq!([WIDTH + 3, 2, 3, 4, 5, WIDTH].map(|number| window.admit(number)), [true, false, false, true, false, true]);
        assert_eq!([9 * WIDTH, 8 * WIDTH + 5, 8 * WIDTH].map(|number| window.admit(number)), [true, true, false]);
    }
}
