//! A long list with search, sorting and pages. Its state is in the query, so a link can keep it.

use lease::case::fold;
use maud::{Markup, html};

use super::frame::{Visit, hidden, link, table_with_titles, text};
use crate::web::page::title_of;

const ROWS_PER_PAGE: usize = 50;
/// The value of the field `order` for the largest first.
const DESCENDING: &str = "down";

/// The columns and the words of a list.
pub(super) struct Listing<'a> {
    /// Marked as in [`table`](super::frame::table). One without a title has the rows' buttons.
    pub(super) columns: &'a [&'a str],
    /// The noun for one row, such as `user`.
    pub(super) noun: &'a str,
    /// The name and the label of each search field. The list itself applies the one named `find`.
    pub(super) search: &'a [(&'a str, &'a str)],
}

/// One row, with the data from which its buttons are made if the page shows it.
pub(super) struct Row<T> {
    pub(super) texts: Vec<String>,
    /// Where the first cell leads.
    pub(super) url: Option<String>,
    pub(super) item: T,
}

/// The amount in a cell such as `1.5 MiB`, `3 min` or `20/s`, in millionths of its basic unit.
/// None for a dash.
#[expect(clippy::cast_possible_truncation, reason = "the result only orders rows")]
fn amount(cell: &str) -> Option<i128> {
    let cell = cell.strip_suffix("/s").unwrap_or(cell);
    let (number, unit) = cell.split_once(' ').unwrap_or((cell, ""));
    let of_bytes = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"].into_iter().zip((0..).map(|power| 1024_f64.powi(power)));
    let of_time = [("ms", 0.001), ("min", 60.0), ("h", 3600.0), ("days", 86_400.0)];
    let factor = of_bytes.chain(of_time).find(|(name, _)| *name == unit).map_or(1.0, |(_, factor)| factor);
    Some((number.parse::<f64>().ok()? * factor * 1e6) as i128)
}

impl Listing<'_> {
    fn titles(&self) -> impl Iterator<Item = &str> {
        self.columns.iter().map(|column| title_of(column)).filter(|title| !title.is_empty())
    }

    /// Keeps the rows that match the search, in the order that the query asks for.
    fn arrange<T>(&self, visit: &Visit<'_>, rows: &mut Vec<Row<T>>) {
        let wanted = fold(visit.query.get("find").trim());
        if !wanted.is_empty() {
            rows.retain(|row| row.texts.iter().any(|cell| fold(cell).contains(&wanted)));
        }
        if let Some(column) = self.titles().position(|title| title == visit.query.get("sort")) {
            if self.columns[column].ends_with('#') {
                rows.sort_by_cached_key(|row| amount(&row.texts[column]));
            } else {
                rows.sort_by_cached_key(|row| fold(&row.texts[column]));
            }
        }
        if visit.query.get("order") == DESCENDING {
            rows.reverse();
        }
    }

    /// Shows one page of the rows. Without a sort in the query they keep their order.
    pub(super) fn show<T>(&self, visit: &Visit<'_>, mut rows: Vec<Row<T>>, buttons: impl Fn(&T) -> Markup) -> Markup {
        // There may be 200,000 rows, and the runtime's other tasks must not wait for them.
        tokio::task::block_in_place(|| self.arrange(visit, &mut rows));
        let pages = rows.len().div_ceil(ROWS_PER_PAGE).max(1);
        let page = visit.query.get("page").parse().unwrap_or(1).clamp(1, pages);
        let first = (page - 1) * ROWS_PER_PAGE;
        let shown = &rows[first..rows.len().min(first + ROWS_PER_PAGE)];
        let cells = |row: &Row<T>| {
            let mut cells: Vec<Markup> = row.texts.iter().map(|cell| text(cell)).collect();
            if let Some(url) = &row.url {
                cells[0] = link(url, &row.texts[0]);
            }
            cells.push(buttons(&row.item));
            cells
        };
        let to_page = |label: &str, number: usize| link(&visit.url_with(&[("page", &number.to_string())]), label);
        html! {
            (self.search_form(visit))
            (table_with_titles(self.columns, |title| sort_link(visit, title), shown.iter().map(cells), &format!("Found no {}.", self.noun)))
            @if pages > 1 {
                p.pages {
                    @if page > 1 { (to_page("First", 1)) (to_page("Previous", page - 1)) }
                    span { (first + 1) " to " (first + shown.len()) " of " (rows.len()) }
                    @if page < pages { (to_page("Next", page + 1)) (to_page("Last", pages)) }
                }
            }
        }
    }

    /// A narrow screen has no heads of columns, so this form can sort too.
    pub(super) fn search_form(&self, visit: &Visit<'_>) -> Markup {
        let query = visit.query;
        let is_own = |name: &str| ["sort", "order", "page"].contains(&name) || self.search.iter().any(|(own, _)| *own == name);
        html! {
            form.filter {
                @for (name, value) in query.iter().filter(|(name, _)| !is_own(name)) { (hidden(name, value)) }
                @for (name, label) in self.search {
                    input type="search" name=(name) value=(query.get(name)) placeholder=(label) aria-label=(label);
                }
                select.sorting name="sort" aria-label="Sort by" {
                    option value="" { "usual order" }
                    @for title in self.titles() { option value=(title) selected[title == query.get("sort")] { "by " (title) } }
                }
                select.sorting name="order" aria-label="Order" {
                    option value="" { "ascending" }
                    option value=(DESCENDING) selected[query.get("order") == DESCENDING] { "descending" }
                }
                button { "Search" }
            }
        }
    }
}

/// A second click reverses the order.
fn sort_link(visit: &Visit<'_>, title: &str) -> Markup {
    let is_sorted = visit.query.get("sort") == title;
    let is_descending = visit.query.get("order") == DESCENDING;
    let order = if is_sorted && !is_descending { DESCENDING } else { "" };
    html! {
        @if !title.is_empty() {
            a href=(visit.url_with(&[("sort", title), ("order", order), ("page", "")])) { (title) }
            @if is_sorted { @if is_descending { "\u{a0}↓" } @else { "\u{a0}↑" } }
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn amounts_sort_by_their_units() {
        for ascending in
            [["-", "900 B", "1.5 KiB", "2 MiB"], ["0.1 ms", "0.2 ms", "119 s", "2 min"], ["2/s", "10/s", "1 KiB/s", "1 GiB/s"]]
        {
            assert!(ascending.map(super::amount).is_sorted_by(|one, other| one < other), "{ascending:?}");
        }
    }
}
