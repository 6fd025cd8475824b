//! A long list with search, sorting and pages. Its state is in the query, so a link can keep it.

use lease::case::fold;
use maud::{Markup, html};
use tenure_common::output::size;
use unicode_normalization::UnicodeNormalization as _;
use unicode_normalization::char::is_combining_mark;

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
    pub(super) cells: Vec<Cell>,
    /// Where the first cell leads.
    pub(super) url: Option<String>,
    pub(super) item: T,
}

#[derive(Default)]
pub(super) struct Cell {
    text: String,
    /// A column of numbers is sorted by this. Cells without it come first.
    amount: Option<u64>,
}

impl Cell {
    /// A text such as `1.5 MiB`, with the amount that it stands for.
    pub(super) fn amount(amount: u64, text: String) -> Cell {
        Cell { text, amount: Some(amount) }
    }

    pub(super) fn number(number: u64) -> Cell {
        Cell::amount(number, number.to_string())
    }

    pub(super) fn bytes(bytes: u64) -> Cell {
        Cell::amount(bytes, size(Some(bytes)))
    }
}

impl From<String> for Cell {
    fn from(text: String) -> Cell {
        Cell { text, amount: None }
    }
}

impl Listing<'_> {
    fn titles(&self) -> impl Iterator<Item = &str> {
        self.columns.iter().map(|column| title_of(column)).filter(|title| !title.is_empty())
    }

    /// Keeps the rows that match the search, in the order that the query asks for.
    fn arrange<T>(&self, visit: &Visit<'_>, rows: &mut Vec<Row<T>>) {
        let wanted = searchable(visit.query.get("find").trim());
        if !wanted.is_empty() {
            rows.retain(|row| row.cells.iter().any(|cell| searchable(&cell.text).contains(&wanted)));
        }
        if let Some(column) = self.titles().position(|title| title == visit.query.get("sort")) {
            if self.columns[column].ends_with('#') {
                rows.sort_by_key(|row| row.cells[column].amount);
            } else {
                rows.sort_by_cached_key(|row| fold(&row.cells[column].text));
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
            let mut cells: Vec<Markup> = row.cells.iter().map(|cell| text(&cell.text)).collect();
            if let Some(url) = &row.url {
                cells[0] = link(url, &row.cells[0].text);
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

/// A text without case and accents, so that `zoe` finds `Zoë`.
fn searchable(text: &str) -> String {
    fold(&text.nfd().filter(|letter| !is_combining_mark(*letter)).collect::<String>())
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
