//! Draws the [shapes](super::shapes) of plots as pixels. The font is part of the program, so none has to be installed.

use anyhow::{Context, Result};
use noto_sans_mono_bitmap::{FontWeight, RasterHeight, get_raster, get_raster_width};
use tiny_skia::{Color, LineCap, LineJoin, Paint, PathBuilder, Pixmap, PixmapPaint, Rect, Transform};

use super::frame::{FOOT, GREY, Plot, WIDTH, band_colour};
use super::picture::{HistoryPlots, INK, Layout, MARGIN, Row};
use super::shapes::{Segment, Stroke};

/// The pixels of a PNG for each unit of the SVG.
const SCALE: f32 = 2.0;
const GLYPH_HEIGHT: RasterHeight = RasterHeight::Size32;
/// The pixels from the top of a glyph to its baseline.
const ASCENT: i32 = 24;

impl HistoryPlots {
    /// Draws all its plots as a PNG, in the layout of the SVG.
    pub fn png(&self) -> Result<Vec<u8>> {
        let layout = Layout::of(&self.plots);
        let mut canvas = Canvas::new(layout.width, layout.height)?;
        let at_margin = |y: u32| Point { x: f64::from(MARGIN), y: f64::from(y) };

        for Row { plot, caption_baseline, top } in layout.rows {
            let mut pen = canvas.text(at_margin(caption_baseline), &plot.title, FontWeight::Bold);
            for (name, colour) in &plot.legend {
                pen = canvas.legend_entry(pen, colour, name);
            }
            canvas.plot(at_margin(top), plot);
        }

        let mut pen = Point { x: 0.0, y: f64::from(layout.legend_baseline) };
        for kind in &self.kinds {
            pen = canvas.legend_entry(pen, &band_colour(kind), &kind.escape_default().to_string());
        }

        canvas.encode()
    }
}

/// A place in the picture, in the units of the SVG.
#[derive(Clone, Copy)]
struct Point {
    pub x: f64,
    pub y: f64,
}

impl Point {
    fn plus(self, x: f64, y: f64) -> Point {
        Point { x: self.x + x, y: self.y + y }
    }
}

/// A picture on a white background.
struct Canvas(Pixmap);

impl Canvas {
    fn new(width: u32, height: u32) -> Result<Canvas> {
        let mut pixels = Pixmap::new(width * SCALE as u32, height * SCALE as u32).context("the picture is empty")?;
        pixels.fill(Color::WHITE);
        Ok(Canvas(pixels))
    }

    fn encode(self) -> Result<Vec<u8>> {
        Ok(self.0.encode_png()?)
    }

    /// Draws a plot with its upper left corner there.
    fn plot(&mut self, corner: Point, plot: &Plot) {
        let height = f64::from(plot.height - FOOT);
        let grid = colour(GREY, 0.3);

        for bands in &plot.shapes.bands {
            for &(left, width) in &bands.extents {
                self.rectangle(corner.plus(left.into(), 0.0), width.into(), height, colour(&bands.colour, 0.16));
            }
        }
        for stroke in &plot.shapes.strokes {
            self.stroke(corner, stroke);
        }

        for level in &plot.shapes.levels {
            let left = corner.plus(0.0, level.position.round());
            self.rectangle(left, WIDTH, 1.0, grid);
            self.text(left.plus(3.0, -3.0), &level.label, FontWeight::Regular);
        }
        for tick in &plot.shapes.ticks {
            let top = corner.plus(tick.position, 0.0);
            self.rectangle(top, 1.0, height + 12.0, grid);
            self.text(top.plus(3.0, height + 14.0), &tick.label, FontWeight::Regular);
        }
    }

    /// Draws a coloured square and a name after `pen`, and returns the place after them.
    fn legend_entry(&mut self, pen: Point, fill: &str, name: &str) -> Point {
        self.rectangle(pen.plus(16.0, -8.0), 8.0, 8.0, colour(fill, 1.0));
        self.text(pen.plus(28.0, 0.0), name, FontWeight::Regular)
    }

    /// Writes ASCII text on the baseline at `pen`, and returns the place after it.
    fn text(&mut self, mut pen: Point, text: &str, weight: FontWeight) -> Point {
        let advance = get_raster_width(weight, GLYPH_HEIGHT) as f64 / f64::from(SCALE);

        for character in text.chars() {
            if let Some(glyph) = glyph(character, weight) {
                let left = (pen.x as f32 * SCALE) as i32;
                let top = (pen.y as f32 * SCALE) as i32 - ASCENT;
                self.0.draw_pixmap(left, top, glyph.as_ref(), &PixmapPaint::default(), Transform::identity(), None);
            }
            pen = pen.plus(advance, 0.0);
        }

        pen
    }

    fn rectangle(&mut self, corner: Point, width: f64, height: f64, colour: Color) {
        if let Some(rectangle) = Rect::from_xywh(0.0, 0.0, width as f32, height as f32) {
            self.0.fill_rect(rectangle, &paint(colour), from_origin(corner), None);
        }
    }

    fn stroke(&mut self, corner: Point, stroke: &Stroke) {
        let mut path = PathBuilder::new();
        for segment in &stroke.path {
            match *segment {
                Segment::Move { x, y } => path.move_to(x as f32, y as f32),
                Segment::Line { x, y } => path.line_to(x as f32, y as f32),
                Segment::Right(length) => {
                    let from = path.last_point().unwrap_or_default();
                    path.line_to(from.x + length as f32, from.y);
                }
            }
        }

        // An outcome that never occurred has an empty path.
        let Some(path) = path.finish() else { return };
        let pen = tiny_skia::Stroke {
            width: stroke.width as f32,
            line_cap: LineCap::Round,
            line_join: LineJoin::Round,
            ..tiny_skia::Stroke::default()
        };
        self.0.stroke_path(&path, &paint(colour(stroke.colour, 1.0)), &pen, from_origin(corner), None);
    }
}

/// Draws a character in ink on a transparent background, if the font has it.
fn glyph(character: char, weight: FontWeight) -> Option<Pixmap> {
    let raster = get_raster(character, weight, GLYPH_HEIGHT)?;
    let mut pixels = Pixmap::new(raster.width() as u32, raster.height() as u32)?;

    let mut ink = colour(INK, 1.0);
    for (pixel, coverage) in pixels.pixels_mut().iter_mut().zip(raster.pixels()) {
        ink.set_alpha(f32::from(*coverage) / 255.0);
        *pixel = ink.premultiply().to_color_u8();
    }

    Some(pixels)
}

/// Converts a colour of the form `#rrggbb`.
fn colour(hex: &str, opacity: f32) -> Color {
    let number = u32::from_str_radix(hex.trim_start_matches('#'), 16).expect("the plots' colours are hexadecimal");
    let [_, red, green, blue] = number.to_be_bytes();
    Color::from_rgba8(red, green, blue, (opacity * 255.0) as u8)
}

fn paint(colour: Color) -> Paint<'static> {
    let mut paint = Paint::default();
    paint.set_color(colour);
    paint
}

/// Maps coordinates that start at `origin` to pixels.
fn from_origin(origin: Point) -> Transform {
    Transform::from_translate(origin.x as f32, origin.y as f32).post_scale(SCALE, SCALE)
}
